//! Runs Terraform, if it is installed, with its provider for AWS from a local folder.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

/// Terraform looks for providers in subfolders of these. Images install them there.
/// `tests/install` uses the last one.
const AROUND_MIRRORS: [&str; 4] = [
    "/usr/share/terraform",
    "/usr/local/share/terraform",
    "/opt",
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/terraform"),
];
/// The folder of the provider's oldest version that the documents allow. The suite `terraform` also tries version 6.
const PROVIDER: &str = "registry.terraform.io/hashicorp/aws/5.100.0";

/// An installed Terraform with its provider.
#[derive(Clone, Debug)]
pub struct Terraform {
    program: PathBuf,
    mirror: PathBuf,
}

/// Terraform in the folder of a root module, with an emulator for AWS.
#[derive(Clone, Debug)]
pub struct Root {
    program: PathBuf,
    folder: PathBuf,
    config: PathBuf,
    url: String,
}

impl Terraform {
    /// Finds Terraform and its provider.
    ///
    /// # Errors
    /// The part that is missing.
    pub fn find() -> Result<Self, String> {
        let on_path = env::var_os("PATH").unwrap_or_default();
        let mut programs = env::split_paths(&on_path).map(|folder| folder.join("terraform"));
        let program = programs.find(|path| path.is_file()).ok_or("terraform is not installed")?;
        let named = env::var_os("TERRAFORM_MIRROR").map(PathBuf::from);
        let around = AROUND_MIRRORS.iter().filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten();
        let mut mirrors = named.into_iter().chain(around.map(|entry| entry.path()));
        let mirror = mirrors.find(|mirror| mirror.join(PROVIDER).is_dir());
        let mirror =
            mirror.ok_or("no folder with the provider hashicorp/aws 5.100; TERRAFORM_MIRROR may name one")?;
        Ok(Terraform { program, mirror })
    }

    /// Terraform in `folder`, with the services of AWS at `url`.
    pub fn root(&self, folder: &Path, url: &str) -> Root {
        let config = folder.join("terraform.rc");
        let mirror = &self.mirror;
        let text = format!("provider_installation {{\n  filesystem_mirror {{ path = {mirror:?} }}\n}}\n");
        fs::write(&config, text).expect("the folder can be written to");
        Root { program: self.program.clone(), folder: folder.to_owned(), config, url: url.to_owned() }
    }
}

impl Root {
    /// The file that tells Terraform where its provider is.
    pub fn config(&self) -> &Path {
        &self.config
    }

    /// Runs a command. All resources can be destroyed.
    pub fn run(&self, args: &[&str]) -> Output {
        let mut command = Command::new(&self.program);
        command
            .arg(format!("-chdir={}", self.folder.display()))
            .args(args)
            .args(["-no-color", "-input=false"]);
        command.env("TF_CLI_CONFIG_FILE", &self.config);
        command.envs([("TF_VAR_keep_data", "false"), ("TF_VAR_keys", "")]);
        // The emulator speaks plain HTTP, but enforces bucket policies.
        command.env("TF_VAR_https_only", "false");
        command.envs([("TF_IN_AUTOMATION", "1"), ("CHECKPOINT_DISABLE", "1")]);
        command.env("AWS_ENDPOINT_URL", &self.url);
        command.envs([("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")]);
        command.env_remove("AWS_PROFILE").env_remove("AWS_SESSION_TOKEN");
        command.output().expect("it starts")
    }

    /// Runs a command, which must succeed. Returns its output.
    pub fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "terraform {args:?}: {out}{err}");
        out.into_owned()
    }
}
