//! Installs the tools that are missing. Only `cargo xtask install` changes anything outside the target folder.

use std::{fs, path::Path};

use anyhow::{Context as _, Result, ensure};

use crate::{
    command::{Command, is_on_path, target},
    suites::Suite,
};

/// How often a download is tried, and the command that ends an attempt which has stalled.
const DOWNLOAD_ATTEMPTS: u32 = 3;
const DOWNLOAD_TIMEOUT: &str = "timeout --signal=KILL 300";

/// Something that a suite needs beside Rust.
pub(crate) struct Tool {
    pub(crate) name: &'static str,
    pub(crate) source: Source,
}

/// Where a tool comes from, and how to see that the tool is present.
pub(crate) enum Source {
    /// A package of Debian and Ubuntu.
    Apt { package: &'static str, is_present: fn() -> bool },
    /// An installation that changes the machine, or that needs root.
    Machine { is_present: fn() -> bool, install: fn() -> Result<()> },
    /// An installation into the target folder.
    Target { is_present: fn() -> bool, install: fn() -> Result<()> },
    /// A virtual environment in the target folder, with the Python packages that a file lists.
    Python { folder: &'static str, requirements: &'static str },
}

impl Tool {
    fn is_present(&self) -> bool {
        match self.source {
            Source::Apt { is_present, .. }
            | Source::Machine { is_present, .. }
            | Source::Target { is_present, .. } => is_present(),
            Source::Python { folder, requirements } => {
                let installed = fs::read(target(&format!("{folder}/installed"))).ok();
                installed.is_some() && installed == fs::read(requirements).ok()
            }
        }
    }

    fn changes_machine(&self) -> bool {
        matches!(self.source, Source::Apt { .. } | Source::Machine { .. })
    }

    fn install_if_missing(&self) -> Result<()> {
        if self.is_present() {
            return Ok(());
        }

        eprintln!("installing {}", self.name);
        let installed = match self.source {
            Source::Apt { package, .. } => apt_install(&[package]),
            Source::Machine { install, .. } | Source::Target { install, .. } => install(),
            Source::Python { folder, requirements } => python_packages(&target(folder), requirements),
        };
        installed.with_context(|| format!("failed to install {}", self.name))
    }
}

/// Installs all missing tools.
pub(crate) fn on_machine(tools: &[&Tool]) -> Result<()> {
    // One call of apt-get is much faster than a call for each package.
    let mut packages = Vec::new();
    for tool in tools {
        if let Source::Apt { package, is_present } = tool.source
            && !packages.contains(&package)
            && !is_present()
        {
            packages.push(package);
        }
    }
    if !packages.is_empty() {
        apt_install(&packages)?;
    }

    tools.iter().try_for_each(|tool| tool.install_if_missing())
}

/// Installs the missing tools of a suite into the target folder. Fails if the machine itself lacks a tool.
pub(crate) fn in_target(suite: &Suite) -> Result<()> {
    let missing = suite.tools.iter().filter(|tool| tool.changes_machine() && !tool.is_present());
    let missing: Vec<_> = missing.map(|tool| tool.name).collect();
    ensure!(
        missing.is_empty(),
        "this machine lacks {}; on Debian or Ubuntu, run `cargo xtask install {}`",
        missing.join(", "),
        suite.name
    );

    suite.tools.iter().try_for_each(Tool::install_if_missing)
}

/// Runs a command that downloads. A command that fails or stalls is tried again, so that a registry cannot hang the tests.
pub(crate) fn download(command: Command) -> Result<()> {
    let command = if is_on_path("timeout") { command.through(DOWNLOAD_TIMEOUT) } else { command };

    for attempt in 1..DOWNLOAD_ATTEMPTS {
        match command.run() {
            Ok(()) => return Ok(()),
            Err(error) => eprintln!("attempt {attempt} of {DOWNLOAD_ATTEMPTS} has failed: {error:#}"),
        }
    }
    command.run()
}

/// Installs a package of conda-forge into a folder.
pub(crate) fn conda(package: &str, folder: &str) -> Result<()> {
    ensure!(is_on_path("micromamba"), "micromamba is needed to download `{package}` from conda-forge");
    download(
        Command::new("micromamba create --quiet --yes --channel conda-forge")
            .args(["--prefix", folder, package]),
    )
}

pub(crate) fn apt_update() -> Result<()> {
    ensure!(is_on_path("apt-get"), "this machine has no apt-get, so install the tool by other means");
    download(as_root(Command::new("apt-get update -qq")))
}

pub(crate) fn as_root(command: Command) -> Command {
    if is_root() { command } else { command.through("sudo") }
}

pub(crate) fn is_root() -> bool {
    Command::new("id -u").output().is_some_and(|id| id == "0")
}

fn apt_install(packages: &[&str]) -> Result<()> {
    apt_update()?;

    // This setting keeps the package of PostgreSQL from starting a server. The tests start their own.
    let settings = "/etc/postgresql-common/createcluster.conf";
    if packages.contains(&"postgresql") && !Path::new(settings).exists() {
        let script =
            format!("mkdir -p /etc/postgresql-common && echo 'create_main_cluster = false' >{settings}");
        as_root(Command::new("sh -c").arg(script)).run()?;
    }

    // Only the download has a time limit, because a killed installation would damage the machine.
    let install = "env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq -o Dpkg::Use-Pty=0";
    let install = as_root(Command::new(install).args(packages.iter().copied()));
    download(install.clone().arg("--download-only"))?;
    install.run()
}

fn python_packages(folder: &str, requirements: &str) -> Result<()> {
    Command::new("python3 -m venv").arg(folder).run()?;

    let pip = Command::program(format!("{folder}/bin/pip"));
    download(pip.words("install --no-compile --quiet --disable-pip-version-check -r").arg(requirements))?;

    fs::copy(requirements, format!("{folder}/installed"))?;
    Ok(())
}
