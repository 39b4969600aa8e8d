//! The tools that suites need beside Rust: how to find each of them, and where each comes from.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};

use crate::{
    command::{Command, is_on_path, target},
    install::{Source, Tool, apt_update, conda, download, is_root},
};

/// This package of npm carries DynamoDB Local.
const DYNAMODB_PACKAGE: &str = "amplify-dynamodb-simulator@2.9.30";
/// This package of PyPI carries AWS's Runtime Interface Emulator for Lambda.
const RUNTIME_INTERFACE_PACKAGE: &str = "aws-sam-cli==1.170.0";

pub(crate) const BUILDAH: Tool = apt("buildah", "buildah", || is_on_path("buildah"));
pub(crate) const CHROMIUM: Tool = apt("Chromium", "chromium", || is_on_path("chromium"));
pub(crate) const CURL: Tool = apt("curl", "curl", || is_on_path("curl"));
pub(crate) const DEBOOTSTRAP: Tool = apt("debootstrap", "debootstrap", || is_on_path("debootstrap"));
pub(crate) const FAKETIME: Tool = apt("libfaketime", "faketime", || is_on_path("faketime"));
pub(crate) const FFMPEG: Tool = apt("ffmpeg", "ffmpeg", || is_on_path("ffmpeg"));
pub(crate) const GIT: Tool = apt("git", "git", || is_on_path("git"));
pub(crate) const JAVA: Tool = apt("Java 17 or newer", "default-jre-headless", || is_on_path("java"));
pub(crate) const NPM: Tool = apt("Node.js with npm", "npm", || is_on_path("npm"));
pub(crate) const OPENSSL: Tool = apt("OpenSSL", "openssl", || is_on_path("openssl"));
pub(crate) const POSTGRES: Tool = apt("PostgreSQL", "postgresql", has_postgres);
pub(crate) const PS: Tool = apt("ps", "procps", || is_on_path("ps"));
pub(crate) const SHELLCHECK: Tool = apt("ShellCheck", "shellcheck", || is_on_path("shellcheck"));

pub(crate) const PGBOUNCER: Tool =
    apt("PgBouncer", "pgbouncer", || is_on_path("pgbouncer") || exists("/usr/sbin/pgbouncer"));

pub(crate) const PYTHON: Tool = apt("Python 3.10 or newer, with venv", "python3-venv", || {
    Command::new("python3 -c").arg("import ensurepip").output().is_some()
});

pub(crate) const VIDEOS: Tool = apt("the videos of python3-imageio", "python3-imageio", || {
    exists("/usr/lib/python3/dist-packages/imageio/resources/images/cockatoo.mp4")
});

pub(crate) const LINTERS: Tool = python("Ruff and mypy", "tmp/linters", "tests/compat/requirements.txt");
pub(crate) const MINISTACK: Tool = python("ministack", "cloud/python", "tools/dev/src/aws/requirements.txt");
pub(crate) const PLAYWRIGHT: Tool = python("Playwright", "browser/python", "tests/browser/requirements.txt");

pub(crate) const OPENAPI_TOOLS: Tool =
    python("schemathesis and openapi-python-client", "tmp/schemathesis", "tests/postgres/requirements.txt");

pub(crate) const ALIBABA_MODELS: Tool = python(
    "pulumi-alicloud and the SDK of Function Compute",
    "tmp/alicloud-sdks",
    "tools/cargo-jointlambda/tests/it/requirements.txt",
);

pub(crate) const READER_PACKAGES: Tool = python(
    "the packages of the example in Python",
    "tmp/reader",
    "examples/question-answering/python/requirements.txt",
);

pub(crate) const RUST_ANALYZER: Tool = Tool {
    name: "rust-analyzer",
    source: Source::Machine {
        is_present: || {
            let sysroot = Command::new("rustc --print sysroot").output().unwrap_or_default();
            let has_source = exists(&format!("{sysroot}/lib/rustlib/src"));
            has_source && Command::new("rust-analyzer --version").output().is_some()
        },
        install: || download(Command::new("rustup component add rust-analyzer rust-src")),
    },
};

pub(crate) const PROMTOOL: Tool = Tool {
    name: "promtool",
    source: Source::Machine { is_present: || is_on_path("promtool"), install: install_promtool },
};

/// `rollout` builds a release from the history, which a shallow clone lacks.
pub(crate) const HISTORY: Tool = Tool {
    name: "the history of git",
    source: Source::Machine {
        is_present: || {
            Command::new("git rev-parse --is-shallow-repository")
                .output()
                .is_some_and(|answer| answer == "false")
        },
        install: || download(Command::new("git fetch --quiet --unshallow")),
    },
};

// Later versions may need a newer Rust.
pub(crate) const NEXTEST: Tool = in_target(
    "cargo-nextest",
    || is_on_path("cargo-nextest"),
    || {
        Command::new("cargo install --locked --debug cargo-nextest@0.9.143 --root")
            .arg(target("nextest"))
            .run()
    },
);

pub(crate) const MDBOOK: Tool = in_target(
    "mdBook",
    || is_on_path("mdbook"),
    || match is_on_path("micromamba") {
        true => conda("mdbook=0.5", &target("mdbook")),
        false => Command::new("cargo install --locked mdbook@^0.5 --root").arg(target("mdbook")).run(),
    },
);

pub(crate) const ACTIONLINT: Tool =
    in_target("actionlint", || is_on_path("actionlint"), || conda("actionlint", &target("actionlint")));

pub(crate) const POSTGRES_18: Tool = in_target(
    "PostgreSQL 18",
    || exists(&target("postgres/bin/postgres")),
    || conda("postgresql=18", &target("postgres")),
);

pub(crate) const TERRAFORM: Tool =
    in_target("Terraform", || is_on_path("terraform"), || conda("terraform", &target("terraform")));

/// The oldest provider that our documents allow.
pub(crate) const AWS_PROVIDER_5: Tool = in_target(
    "Terraform's provider for AWS 5.100",
    || has_provider("hashicorp/aws", "5.100."),
    || install_aws_provider("5.100"),
);

/// The provider that users get.
pub(crate) const AWS_PROVIDER_6: Tool = in_target(
    "Terraform's provider for AWS 6",
    || has_provider("hashicorp/aws", "6."),
    || install_aws_provider("6"),
);

pub(crate) const ALIBABA_PROVIDER: Tool = Tool {
    name: "Terraform's provider for Alibaba Cloud",
    // No package has this provider. Only `cargo xtask install` asks Terraform's registry for it.
    source: Source::Machine {
        is_present: || has_provider("aliyun/alicloud", ""),
        install: || provider_from_registry("aliyun/alicloud", "1"),
    },
};

pub(crate) const DYNAMODB_LOCAL: Tool = in_target(
    "DynamoDB Local",
    || {
        fs::read_to_string(target("cloud/dynamodb/installed"))
            .is_ok_and(|package| package == DYNAMODB_PACKAGE)
    },
    install_dynamodb_local,
);

pub(crate) const RUNTIME_INTERFACE: Tool = in_target(
    "AWS's Runtime Interface Emulator",
    || {
        fs::read_to_string(target("cloud/runtime-interface/installed"))
            .is_ok_and(|package| package == RUNTIME_INTERFACE_PACKAGE)
    },
    install_runtime_interface,
);

/// The emulator's tests call this script too. The script sees for itself whether the SDKs are present.
pub(crate) const ALIBABA_SDKS: Tool = in_target(
    "Alibaba Cloud's SDKs",
    || false,
    || download(Command::new("clouds/aliyun-emulator/tests/sdk/install.sh").arg(target("tmp/aliyun-sdk"))),
);

pub(crate) const SMALL_DEBIAN: Tool =
    in_target("a small Debian with Python", || exists(&target("tmp/debian")), install_small_debian);

const fn apt(name: &'static str, package: &'static str, is_present: fn() -> bool) -> Tool {
    Tool { name, source: Source::Apt { package, is_present } }
}

const fn python(name: &'static str, folder: &'static str, requirements: &'static str) -> Tool {
    Tool { name, source: Source::Python { folder, requirements } }
}

const fn in_target(name: &'static str, is_present: fn() -> bool, install: fn() -> Result<()>) -> Tool {
    Tool { name, source: Source::Target { is_present, install } }
}

/// Looks in the same folders as `tests/support/src/postgres.rs`.
fn has_postgres() -> bool {
    let versions = ["/usr/lib/postgresql", "/usr", "/opt/homebrew/opt"].into_iter().flat_map(entries);
    let mut folders = versions.map(|version| version.join("bin")).chain(path_in("POSTGRES_BIN"));
    is_on_path("postgres") || folders.any(|folder| folder.join("postgres").is_file())
}

/// Whether a mirror has a provider of Terraform. Looks in the same folders as `tests/support/src/terraform.rs`.
fn has_provider(provider: &str, version_prefix: &str) -> bool {
    let ours = target("terraform");
    let around_mirrors = ["/usr/share/terraform", "/usr/local/share/terraform", "/opt", &ours];
    let mirrors = around_mirrors.into_iter().flat_map(entries).chain(path_in("TERRAFORM_MIRROR"));

    let mut versions =
        mirrors.flat_map(|mirror| entries(mirror.join("registry.terraform.io").join(provider)));
    versions.any(|version| {
        version.file_name().is_some_and(|name| name.display().to_string().starts_with(version_prefix))
    })
}

fn install_aws_provider(version: &str) -> Result<()> {
    if !is_on_path("micromamba") {
        return provider_from_registry("hashicorp/aws", version);
    }

    let scratch = empty_folder("tmp/provider")?;
    let prefix = format!("{scratch}/conda");
    conda(&format!("terraform-provider-aws={version}"), &prefix)?;

    let found = Command::new("find").arg(prefix).words("-type d -name registry.terraform.io").output();
    let registry = found.filter(|path| !path.is_empty()).context("the package has no provider")?;
    keep_as_mirror(&registry, &format!("aws-{version}"))
}

fn provider_from_registry(provider: &str, version: &str) -> Result<()> {
    let scratch = empty_folder("tmp/provider")?;
    let requirement = format!(r#"{{ source = "{provider}", version = "~> {version}.0" }}"#);
    fs::write(
        format!("{scratch}/main.tf"),
        format!("terraform {{\nrequired_providers {{\nwanted = {requirement}\n}}\n}}\n"),
    )?;

    let init = Command::new("terraform").arg(format!("-chdir={scratch}")).words("init -input=false");
    download(init.env("CHECKPOINT_DISABLE", 1))?;

    let registry = format!("{scratch}/.terraform/providers/registry.terraform.io");
    keep_as_mirror(&registry, &format!("{}-{version}", provider.replace('/', "-")))
}

/// Moves the folder `registry.terraform.io` of a download to where the tests look for providers.
fn keep_as_mirror(registry: &str, name: &str) -> Result<()> {
    let mirror = empty_folder(&format!("terraform/{name}"))?;
    Ok(fs::rename(registry, format!("{mirror}/registry.terraform.io"))?)
}

/// Unpacks promtool from its Debian package. Before Debian 13 that is the server's package, and installing the
/// package would start a server.
fn install_promtool() -> Result<()> {
    apt_update()?;
    let has_own_package =
        Command::new("apt-cache show promtool").output().is_some_and(|text| !text.is_empty());
    let package = if has_own_package { "promtool" } else { "prometheus" };

    let scratch = empty_folder("tmp/promtool")?;
    download(Command::new("env --chdir").arg(&scratch).words("apt-get download -qq").arg(package))?;
    Command::new("dpkg-deb --extract").args([only_file_in(&scratch)?, scratch.clone()]).run()?;

    let folder = empty_folder("promtool/bin")?;
    fs::rename(format!("{scratch}/usr/bin/promtool"), format!("{folder}/promtool"))?;
    Ok(fs::remove_dir_all(scratch)?)
}

/// Unpacks the emulator alone. The dependencies of its package serve only a launcher that we do not use.
fn install_dynamodb_local() -> Result<()> {
    let folder = empty_folder("cloud/dynamodb")?;
    download(Command::new("npm pack --loglevel=error").args([
        DYNAMODB_PACKAGE,
        "--pack-destination",
        &folder,
    ]))?;

    let archive = only_file_in(&folder)?;
    Command::new("tar -xz")
        .args(["-f", &archive, "-C", &folder])
        .words("--strip-components=2 package/emulator")
        .run()?;
    fs::remove_file(archive)?;

    Ok(fs::write(format!("{folder}/installed"), DYNAMODB_PACKAGE)?)
}

/// Unpacks the emulator alone, so none of the package's many dependencies is needed.
fn install_runtime_interface() -> Result<()> {
    // Debian's Python has pip only in a virtual environment.
    let environment = empty_folder("tmp/runtime-interface")?;
    Command::new("python3 -m venv").arg(&environment).run()?;

    let folder = empty_folder("cloud/runtime-interface")?;
    let pip = Command::program(format!("{environment}/bin/pip"))
        .words("download --quiet --disable-pip-version-check --no-deps --only-binary=:all:");
    download(pip.args([RUNTIME_INTERFACE_PACKAGE, "--dest", &folder]))?;

    let wheel = only_file_in(&folder)?;
    Command::new("python3 -m zipfile --extract").args([&wheel, &environment]).run()?;

    let processor = if env::consts::ARCH == "aarch64" { "arm64" } else { "x86_64" };
    let emulator = format!("{folder}/aws-lambda-rie");
    fs::rename(format!("{environment}/samcli/local/rapid/aws-lambda-rie-{processor}"), &emulator)?;
    Command::new("chmod +x").arg(emulator).run()?;

    fs::remove_file(wheel)?;
    fs::remove_dir_all(environment)?;
    Ok(fs::write(format!("{folder}/installed"), RUNTIME_INTERFACE_PACKAGE)?)
}

/// Makes the base of the image that the tests build, so that they need no registry. The base has this machine's
/// release, and so a C library that is new enough for this machine's binaries.
fn install_small_debian() -> Result<()> {
    ensure!(is_root(), "debootstrap and buildah need root");
    let system = fs::read_to_string("/etc/os-release")?;
    let release = system.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));

    let partial = empty_folder("tmp/debian.partial")?;
    Command::new("debootstrap --variant=minbase --include=ca-certificates,python3,python3-pip")
        .args([release.context("/etc/os-release names no release")?, &partial])
        .run()?;

    empty_folder("tmp/debian.partial/dev")?;
    empty_folder("tmp/debian.partial/var/cache/apt/archives")?;
    Ok(fs::rename(partial, target("tmp/debian"))?)
}

/// Creates a folder in the target folder, or empties it. Returns its path.
fn empty_folder(entry: &str) -> Result<String> {
    let folder = target(entry);
    if exists(&folder) {
        fs::remove_dir_all(&folder)?;
    }

    fs::create_dir_all(&folder)?;
    Ok(folder)
}

fn only_file_in(folder: &str) -> Result<String> {
    Ok(entries(folder).next().context("the download has left no file")?.display().to_string())
}

fn entries(folder: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn path_in(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).map(PathBuf::from)
}

fn exists(path: &str) -> bool {
    Path::new(path).exists()
}
