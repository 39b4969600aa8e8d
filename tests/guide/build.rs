//! Copies the Rust blocks of the guide into source files, so that they are compiled and their tests run.
//! `GUIDE_PAGES` names the folder of another guide, such as that of the last release.

use std::{env, fmt::Write as _, fs, io, path::Path};

fn main() -> io::Result<()> {
    let out = env::var_os("OUT_DIR").expect("cargo sets it");
    let guide = env::var_os("GUIDE_PAGES").unwrap_or_else(|| "../../docs".into());
    println!("cargo::rerun-if-env-changed=GUIDE_PAGES");

    let mut samples = String::new();
    for part in ["start", "write", "run", "reference"] {
        let folder = Path::new(&guide).join(part);
        println!("cargo::rerun-if-changed={}", folder.display());
        for page in fs::read_dir(folder)? {
            let path = page?.path();
            let name = path.file_stem().unwrap_or_default().to_string_lossy().replace('-', "_");
            let code = rust_blocks(&fs::read_to_string(&path)?);
            match name.as_str() {
                // These have binaries.
                "tutorial" | "repair" => fs::write(Path::new(&out).join(name + ".rs"), code)?,
                _ => _ = writeln!(samples, "mod {part}_{name} {{\n{code}}}"),
            }
        }
    }
    fs::write(Path::new(&out).join("samples.rs"), samples)
}

/// The blocks of a page are one module, so a later block can use an earlier one.
fn rust_blocks(page: &str) -> String {
    page.split("```").filter_map(|block| block.strip_prefix("rust\n")).collect()
}
