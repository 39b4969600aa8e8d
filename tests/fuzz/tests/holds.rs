//! Tries every target on its corpus, and on inputs that are changed a little.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
};

use fastrand::Rng;
use jointlambda_fuzz::{
    TARGETS,
    documents::{expressions, texts},
    seeds,
};
use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// The memory that any input may take, in bytes.
const FREE: usize = 64 << 20;
/// The additional memory for each byte of the input, in bytes.
const EACH: usize = 1_000;
/// How many changed inputs each target gets.
const CHANGED: usize = 20_000;

/// The corpus of a target, with the files.
fn corpus(name: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let files =
        fs::read_dir(Path::new("corpus").join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
    let paths = files.map(|file| file.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Changes some bytes, as a broken or malicious sender would.
fn change(bytes: &mut Vec<u8>, random: &mut Rng) {
    for _ in 0..random.usize(1..5) {
        let at = random.usize(..=bytes.len());
        let to = (at + random.usize(..16)).min(bytes.len());
        match random.u8(..6) {
            0 => bytes.truncate(at),
            1 => _ = bytes.splice(at..to, (0..random.usize(..8)).map(|_| random.u8(..))),
            2 => _ = bytes.splice(at..to, [0xff; 4]),
            3 => _ = bytes.splice(at..at, bytes[at..to].repeat(random.usize(..8))),
            4 if at < bytes.len() => bytes[at] ^= 1 << random.u8(..8),
            // The headers of MessagePack's longest lists, maps, bytes and texts.
            _ => _ = bytes.splice(at..to, [random.choice([0xdd, 0xdf, 0xc6, 0xdb]).unwrap(), 0, 16, 0, 0]),
        }
    }
}

#[test]
fn no_input_takes_a_decoder_down() {
    for (name, target) in TARGETS {
        let seeds: Vec<_> = corpus(name).into_values().collect();
        let mut random = Rng::with_seed(jointlambda_test_support::seed());
        let changed = (0..CHANGED).map(|_| {
            let mut bytes = random.choice(&seeds).unwrap().clone();
            change(&mut bytes, &mut random);
            bytes
        });
        let heavy = seeds::heavy().into_iter().filter(|(of, _)| *of == name).map(|(_, bytes)| bytes.to_vec());
        for bytes in seeds.iter().cloned().chain(heavy).chain(changed.collect::<Vec<_>>()) {
            let before = MEMORY.current_usage();
            MEMORY.reset_peak_usage();
            target(&bytes);
            let taken = MEMORY.peak_usage().saturating_sub(before);
            let most = FREE + EACH * bytes.len();
            assert!(taken <= most, "{name}: {} bytes took {taken}: {bytes:02x?}", bytes.len());
        }
    }
}

/// With `SEEDS=1`, this writes some seeds again. Use it after a change of formats.
#[test]
fn the_corpus_is_in_todays_formats() {
    if env::var_os("SEEDS").is_some() {
        let seeds = [seeds::of_a_run(), seeds::of_tablestore(), seeds::of_a_ticket(), seeds::of_values()];
        for (number, (target, bytes)) in seeds.into_iter().flatten().enumerate() {
            fs::create_dir_all(format!("corpus/{target}")).unwrap();
            fs::write(format!("corpus/{target}/seed-{number}"), bytes).unwrap();
        }
    }
    for (name, target) in TARGETS {
        let files = corpus(name);
        assert!(
            files.iter().any(|(_, bytes)| target(bytes)),
            "nothing in corpus/{name} is read: set SEEDS=1"
        );
    }
}

#[test]
fn expressions_are_found_in_texts() {
    let document = r#"{ "a": "x ${var.a} $${b} %%{c}", "${d}": ["{e}", "\"$$${f} %{g}"] }"#;
    assert_eq!(expressions(&[document.to_owned()]), ["{var.a", "{d", "{g"]);
}

#[test]
#[should_panic(expected = "another one ends it")]
fn a_text_without_an_end_is_found() {
    texts(r#"{ "a": "b }"#);
}
