//! Builds the Dockerfile that `cargo jointlambda build` writes, with buildah, and makes a call in that image. `cargo xtask test images`
//! prepares the base.

use std::{
    env, fs,
    path::Path,
    process::{Command, Output},
};

use jointlambda_python_tests::Gated;
use jointlambda_test_support::{
    eventually, in_time,
    postgres::{Disk, Postgres},
    program::Program,
};
use tempfile::TempDir;

const SERVER: &str = env!("CARGO_BIN_EXE_python-server");
/// The files of a small Debian with Python.
const DEBIAN: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/debian");

/// A user's base. Its weights are where a library would have put them, and only root can read them.
const BASE: &str = "FROM scratch
COPY . /
RUN rm -f /usr/lib/python3*/EXTERNALLY-MANAGED && find /usr/lib/python3* -name '*.pyc' -delete
RUN umask 077 && mkdir -p /root/.cache/hub && printf 42 > /root/.cache/hub/weights
";

const MODULE: &str = r#"
import json.tool, os, pathlib
import installed

def gated(_folder):
    cache = pathlib.Path.home() / ".cache/hub"
    (cache / "download").write_text("the folder is writable")
    has_bytecode = all(os.path.exists(file) for file in (__cached__, json.tool.__cached__))
    return [f"user {os.getuid()}", f"weights {(cache / 'weights').read_text()}", installed.NAME, f"bytecode {has_bytecode}"]
"#;

/// Writes a wheel, so that pip needs no index.
const WHEEL: &str = r#"
import zipfile
with zipfile.ZipFile("python/installed-1-py3-none-any.whl", "w") as wheel:
    wheel.writestr("installed.py", "NAME = 'from a wheel'")
    wheel.writestr("installed-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: installed\nVersion: 1\n")
    wheel.writestr("installed-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
    wheel.writestr("installed-1.dist-info/RECORD", "")
"#;

fn succeed(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.output().unwrap();
    assert!(status.success(), "{command:?}: {}", String::from_utf8_lossy(&stderr));
    String::from_utf8(stdout).unwrap()
}

/// buildah, with its images in a folder. It then needs neither a daemon nor namespaces.
fn buildah(folder: &Path) -> Command {
    let mut command = Command::new("buildah");
    command.arg("--root").arg(folder.join("images")).arg("--runroot").arg(folder.join("run"));
    command.args(["--storage-driver", "vfs"]).env("BUILDAH_ISOLATION", "chroot");
    command
}

/// A package whose binary is compiled already.
fn package(database: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    let settings = format!("image.base = 'localhost/base'\nclouds.HOME.database = '{database}'\n");
    for (path, text) in [
        ("Cargo.toml", "[package]\nname = 'python'\nedition = '2024'\n[workspace]\n"),
        ("src/bin/python-server.rs", "fn main() {}"),
        ("python/steps.py", MODULE),
        ("python/requirements.txt", "./installed-1-py3-none-any.whl\n"),
        ("jointlambda.toml", &settings),
        ("base/Dockerfile", BASE),
        ("target/debug/python-server", ""),
    ] {
        let path = folder.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fs::copy(SERVER, folder.path().join("target/debug/python-server")).unwrap();
    succeed(Command::new("python3").args(["-c", WHEEL]).current_dir(&folder));
    folder
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_runs_in_the_built_image_as_its_user() {
    let server = Postgres::start(Disk::IsQuick);
    let package = package(&server.address());
    let folder = package.path();

    let mut build = Command::new(Path::new(SERVER).with_file_name("cargo-jointlambda"));
    build.args(["jointlambda", "build", "--compiled", "--profile", "dev"]);
    succeed(build.current_dir(folder).env("CARGO_TARGET_DIR", folder.join("target")));
    let mut deployments =
        fs::read_dir(folder.join("deploy/server")).unwrap().map(|entry| entry.unwrap().path());
    let context = deployments.find(|path| path.join("Dockerfile").exists()).unwrap();

    let bud = ["bud", "--pull-never", "--tag"];
    succeed(
        buildah(folder).args(bud).arg("base").arg("--file").arg(folder.join("base/Dockerfile")).arg(DEBIAN),
    );
    succeed(buildah(folder).args(bud).arg("workers").arg(context));
    let container = succeed(buildah(folder).args(["from", "--pull-never", "workers"]));

    // `run` takes the image's user and environment, but not its entrypoint.
    let format = "{{index .OCIv1.Config.Entrypoint 0}}";
    let entrypoint =
        succeed(buildah(folder).args(["inspect", "--type", "image", "--format", format, "workers"]));
    let _workers = Program::spawn(buildah(folder).args([
        "run",
        container.trim(),
        entrypoint.trim(),
        "--unsafe-database",
    ]));

    let client =
        jointlambda::client::<Gated>(&fs::read_to_string(folder.join("jointlambda.toml")).unwrap()).unwrap();
    let run = eventually("the tables", async || client.start("key", String::new()).await).await;
    let evidence = in_time(client.result(&run)).await.unwrap().unwrap();
    assert_eq!(evidence, ["user 65534", "weights 42", "from a wheel", "bytecode True"]);
}
