//! Builds the documentation, and writes the generated pages of the guide.

use anyhow::Result;

use crate::{
    command::{Command, target},
    install,
    suites::{Sample, steps},
    tools::MDBOOK,
};

/// Builds the guide as a book, with the API documentation in its folder `api`.
pub(crate) fn build() -> Result<()> {
    install::on_machine(&[&MDBOOK])?;
    let book = target("book");
    Command::new("mdbook build docs --dest-dir").arg(&book).run()?;

    // The suite `lint` leaves the documentation of private items in the same folder.
    Command::new("cargo clean --doc").run()?;
    Command::new("cargo doc --locked --no-deps --all-features -p jointlambda").run()?;
    Command::new("cp -R").arg(target("doc")).arg(format!("{book}/api")).run()?;

    eprintln!("The documentation begins at {book}/index.html");
    Ok(())
}

/// Writes the references from `--help`, rustdoc and the descriptions of Terraform.
pub(crate) fn write_references() -> Result<()> {
    steps::references(Sample { seed: 0, one_in: 1 }).env("JOINTLAMBDA_UPDATE_GUIDE", 1).run()
}
