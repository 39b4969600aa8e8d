//! Writes the placement of a plan into a `jointlambda.toml`.

use jointlambda_providers::deployed::Placement;
use serde::Serialize;

use crate::{FILE, File, Mistake};

/// Replaces the placement in `text`, the content of a `jointlambda.toml`. Everything else stays as it is
/// written.
///
/// # Errors
/// The text is no valid `jointlambda.toml`, or its placement is not in sections of its own.
pub fn with_placement(text: &str, placement: &Placement) -> Result<String, Mistake> {
    #[derive(Serialize)]
    struct Sections<'p> {
        placement: &'p Placement,
    }
    File::read(text)?;
    let (mut written, mut is_own) = (String::with_capacity(text.len()), false);
    for line in text.split_inclusive('\n') {
        if line.trim_start().starts_with('[') {
            is_own = line.trim_start().starts_with("[placement");
        }
        if !is_own {
            written.push_str(line);
        }
    }
    if !placement.is_empty() {
        written.truncate(written.trim_end().len());
        if !written.is_empty() {
            written.push_str("\n\n");
        }
        written.push_str(&toml::to_string(&Sections { placement }).expect("names are TOML"));
    }
    if File::read(&written)?.placement != *placement {
        let hint = "move it to sections of its own, such as `[placement.functions]`";
        return Err(Mistake::new(format!("`placement` in {FILE} cannot be replaced"), hint));
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placement(functions: &[(&str, &str)], fan_ins: &[(&str, &str)]) -> Placement {
        let map = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, cloud)| ((*name).to_owned(), (*cloud).to_owned())).collect()
        };
        Placement { functions: map(functions), fan_ins: map(fan_ins), ..Placement::default() }
    }

    #[test]
    fn a_placement_takes_the_place_of_the_one_before() {
        let own = "# mine\n[clouds.AWS]\ntable = \"tab\" # rows\nbucket = \"bkt\"\n";
        let first = with_placement(own, &placement(&[("split", "ALI")], &[("map", "ALI")])).unwrap();
        let expected = "\n[placement.functions]\nsplit = \"ALI\"\n\n[placement.fan_ins]\nmap = \"ALI\"\n";
        assert_eq!(first, format!("{own}{expected}"));
        let second = with_placement(&first, &placement(&[("clean", "AWS")], &[])).unwrap();
        assert_eq!(second, format!("{own}\n[placement.functions]\nclean = \"AWS\"\n"));
        let none = with_placement(&second, &Placement::default()).unwrap();
        assert_eq!(none.trim_end(), own.trim_end());
        let alone = with_placement("", &placement(&[("split", "ALI")], &[])).unwrap();
        assert_eq!(alone, "[placement.functions]\nsplit = \"ALI\"\n");
        let larger = Placement { memory: [("split".to_owned(), 1_024)].into(), ..Placement::default() };
        assert_eq!(with_placement(&alone, &larger).unwrap(), "[placement.memory]\nsplit = 1024\n");
    }

    #[test]
    fn what_cannot_be_replaced_is_not() {
        let inline = "placement = { functions = { split = \"ALI\" } }\n";
        let refused = with_placement(inline, &placement(&[("clean", "ALI")], &[])).unwrap_err().to_string();
        assert!(refused.contains("cannot be read") || refused.contains("cannot be replaced"), "{refused}");
        assert!(with_placement("[clouds", &Placement::default()).is_err());
    }
}
