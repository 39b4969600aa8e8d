//! `cargo jointlambda verify`: compiles the package `tools/verify` for the user's regions, and hands over to its
//! binary. That one has the SDKs of the clouds, which take minutes to compile, and so are not in this tool.

use std::{
    env,
    path::{self, Path},
    process::{Command, Stdio},
};

use crate::{
    args::VerifyArgs,
    compile::cargo,
    origin::{checkout, own_sources},
    platform::{Provider, platform_with},
    rebuild::install_zigbuild,
    trouble::Trouble,
};

/// The name of the package, and of the binary that does the work.
const PACKAGE: &str = "jointlambda-verify";

/// Runs the command.
pub(crate) fn run(args: &VerifyArgs) -> Result<(), Trouble> {
    let checkout = args.path.as_deref().map_or_else(own_sources, checkout);
    let checkout =
        checkout.map_err(|trouble| trouble.hint("name a checkout of jointlambda with `--path DIR`"))?;
    let manifest = checkout.join("tools/verify/Cargo.toml");
    let clouds = [(Provider::AWS, &args.aws), (Provider::ALIYUN, &args.aliyun)];
    let clouds: Vec<_> =
        clouds.into_iter().filter_map(|(provider, region)| Some((provider, region.as_ref()?))).collect();
    check_tools(args, clouds[0].0)?;

    let target = env::var_os("CARGO_TARGET_DIR").map_or_else(|| args.out.join("target"), Into::into);
    let target = path::absolute(target).map_err(|error| Trouble::of("find the current directory", &error))?;
    // Regions are constants of a workflow, so its build script reads them.
    let regions = clouds
        .iter()
        .map(|(provider, region)| (format!("VERIFY_{}_REGION", provider.id().to_uppercase()), region));
    let features = clouds.iter().map(|(provider, _)| provider.id()).collect::<Vec<_>>().join(",");
    if !args.compiled {
        let mut compile = cargo();
        compile.args(["build", "--locked", "--bin", PACKAGE, "--features", &format!("driver,{features}")]);
        compile.arg("--manifest-path").arg(&manifest).envs(regions.clone()).env("CARGO_TARGET_DIR", &target);
        if !compile.status().map_err(|error| Trouble::of("start cargo", &error))?.success() {
            return Err(
                Trouble::new(format!("`{PACKAGE}` failed to compile")).hint("cargo's messages are above")
            );
        }
    }

    let mut driver = Command::new(target.join("debug").join(PACKAGE));
    driver.envs(regions).env("CARGO_TARGET_DIR", &target);
    driver.args(clouds.iter().map(|(provider, region)| format!("--cloud={provider}:{region}")));
    driver
        .arg("--out")
        .arg(&args.out)
        .arg("--terraform")
        .arg(&args.terraform)
        .args(args.yes.then_some("--yes"));
    driver.arg("--").arg(env::current_exe().map_err(|error| Trouble::of("find this tool", &error))?);
    driver.args([
        "build",
        "--temporary",
        "--locked",
        "--package",
        PACKAGE,
        "--features",
        &features,
        "--profile",
        &args.profile,
    ]);
    driver.arg("--manifest-path").arg(&manifest);
    driver.args(["--runtime", platform_with(Provider::ALIYUN, args.runtime)?.runtime]);
    driver.args((!args.no_zigbuild).then_some("--zigbuild")).args(args.compiled.then_some("--compiled"));
    if let [(provider, _)] = clouds[..] {
        driver.args(["--bin", &format!("{PACKAGE}-{provider}")]);
    }
    Err(hand_over(driver))
}

/// Checks that the other tools are installed, before a build of minutes.
fn check_tools(args: &VerifyArgs, provider: Provider) -> Result<(), Trouble> {
    let works = |command: &mut Command| {
        command
            .stdin(Stdio::null())
            .env("CHECKPOINT_DISABLE", "1")
            .output()
            .is_ok_and(|output| output.status.success())
    };
    if !works(Command::new(&args.terraform).arg("version")) {
        return Err(Trouble::new(format!("`{} version` does not work", args.terraform.display()))
            .hint("install Terraform, or name its command with `--terraform`"));
    }
    if !args.no_zigbuild && !args.compiled && !works(cargo().args(["zigbuild", "--help"])) {
        let architecture = platform_with(provider, args.runtime)?.default_architecture().word();
        return Err(Trouble::new(
            "`cargo zigbuild` is not installed, which compiles for the glibc of the functions",
        )
        .hint(install_zigbuild(&format!("{architecture}-unknown-linux-gnu"))));
    }
    Ok(())
}

/// Replaces this process, so that Ctrl-C reaches only the one that cleans up. Returns only on failure.
#[cfg(unix)]
fn hand_over(mut driver: Command) -> Trouble {
    let error = std::os::unix::process::CommandExt::exec(&mut driver);
    Trouble::of(format!("start {}", Path::new(driver.get_program()).display()), &error)
}

#[cfg(not(unix))]
fn hand_over(driver: Command) -> Trouble {
    Trouble::new(format!("{} runs on Linux and macOS", Path::new(driver.get_program()).display()))
        .hint("use WSL")
}
