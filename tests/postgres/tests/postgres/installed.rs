//! The suites find PostgreSQL on other systems than the one that CI has.

use std::fs;

use jointlambda_test_support::postgres::installed;

#[test]
fn the_packages_of_debian_red_hat_and_homebrew_are_found() {
    let root = tempfile::tempdir().unwrap();
    let newest_first = ["opt/homebrew/opt/postgresql@17", "usr/pgsql-16", "usr/lib/postgresql/9"];
    let folders = newest_first.map(|folder| root.path().join(folder).join("bin"));
    for folder in &folders {
        fs::create_dir_all(folder).unwrap();
    }
    assert_eq!(installed(root.path()), folders);
}
