//! What `new` refuses.

use std::fs;

use crate::harness::run_in;

#[test]
fn a_wrong_name_or_source_creates_nothing() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("taken"), "mine").expect("it can be written");
    for (args, cause) in [
        (&["My Shop"][..], "lower-case"),
        (&["test"], "has that name"),
        (&["shop-aws"], "another ending"),
        (&["taken"], "exists already"),
        (&["shop", "--path", "."], "no checkout"),
        (&["shop", "--on", "gcp"], "write one of"),
    ] {
        let ran = run_in(folder.path(), &[&["new"], args].concat());
        assert!(ran.code != Some(0) && ran.stderr.contains(cause), "{ran:?}");
        assert_eq!(fs::read_dir(folder.path()).expect("it is there").count(), 1);
    }
}
