//! Writes the workflows of the differential test.

#[path = "upgrade/program.rs"]
mod program;

use std::{env, fs, io, path::Path};

use program::{FAMILIES, MEMBERS, Statement, VARIABLES, member};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    let (mut text, mut all) = (String::new(), String::new());
    for (family, number) in (0..FAMILIES).flat_map(|family| (0..MEMBERS).map(move |number| (family, number)))
    {
        // The order of their declarations gives variables their indexes.
        let mut lets: Vec<_> = (0..VARIABLES).map(|at| format!("let mut v{at} = {at}_u64;")).collect();
        fastrand::Rng::with_seed(number).shuffle(&mut lets);
        let (lets, mut items) = (lets.concat(), String::new());
        let body = write(&member(family, number), "", &mut items);
        text += &format!(
            "#[jointlambda::workflow_mod] mod m{family}_{number} {{
                #![allow(unused, clippy::all, reason = \"generated\")]
                use jointlambda::{{prelude::*, select}};
                const HOME: Cloud = Cloud::server(\"home\");
                #[workflow(lock = \"empty.lock\", deadline = \"99d\")]
                pub(super) async fn run() -> String {{ {lets} {body} format!(\"{{:?}}\", [v0, v1, v2]) }}
                {items}
            }}\n"
        );
        all += &format!("AnyWorkflow::of::<m{family}_{number}::Run>(),");
    }
    fs::write(
        Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join("members.rs"),
        text + &format!("fn members() -> Vec<AnyWorkflow> {{ vec![{all}] }}"),
    )
}

/// `star` is what a variable needs in front of it.
fn write(block: &[Statement], star: &str, items: &mut String) -> String {
    let each = block.iter().map(|statement| match statement {
        Statement::Mix { call: None, to, from, constant } => format!("v{to} = super::mix(v{to}, v{from} + {constant});"),
        Statement::Mix { call: Some(number), to, from, constant } => {
            *items += &format!("#[function] async fn f{number}(x: u64, y: u64) -> u64 {{ super::called({number}, x, y) }}");
            format!("v{to} = f{number}(v{to}, v{from} + {constant}).await;")
        }
        Statement::Wait { number, to } => {
            let time = format!("\"{}s\"", 3_600 + number);
            let wait = match number % 4 {
                0 => format!("{{ sleep({time}).await; 7 }}"),
                1 => format!("{{ let (_, answer) = callback::<u64>(); answer.within({time}).await.unwrap_or(7) }}"),
                2 => format!("fan_out([3_u64, 4], async |x| {{ if x > 3 {{ sleep({time}).await; }} x }}).await.iter().sum()"),
                _ => format!("{{ let (_, a{number}) = callback::<u64>(); select! {{ x = a{number} => x, () = sleep({time}) => 7 }} }}"),
            };
            format!("let got: u64 = {wait}; {star}v{to} += got;")
        }
        Statement::Twice(body) => format!("for _ in [0_u8, 1] {{ {} }}", write(body, star, items)),
        Statement::IfEven(of, body) => format!("if v{of} % 2 == 0 {{ {} }}", write(body, star, items)),
        Statement::Subroutine(body) => {
            let (body, name) = (write(body, "*", items), format!("s{}", items.len()));
            *items += &format!("async fn {name}(v0: &mut u64, v1: &mut u64, v2: &mut u64) {{ {body} }}");
            format!("{name}(&mut v0, &mut v1, &mut v2).await;")
        }
    });
    each.collect()
}
