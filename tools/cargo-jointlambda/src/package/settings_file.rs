//! The settings file of a deployment, and the one check that it passes before any command uses it.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use jointlambda_providers::{Storage, deployed::KEYS, nearest};
use jointlambda_settings::{
    FILE, File,
    deploy::{RootSection, file_name, stage_of_file},
    preview::Preview,
    stage,
};
use serde_json::{Map, Value};

use super::{
    args::SettingsArgs,
    described::Described,
    names::Draft,
    platform::{Provider, is_cloud_key},
    project::Project,
    settings::Settings,
};
use crate::{
    terminal::{failed_to, shown},
    trouble::Trouble,
};

/// The variables that Lambda sets itself, and refuses in a function's environment. Source: "Defined runtime environment
/// variables" in Lambda's guide.
const RESERVED_ON_LAMBDA: [&str; 17] = [
    "AWS_ACCESS_KEY",
    "AWS_DEFAULT_REGION",
    "AWS_EXECUTION_ENV",
    "AWS_LAMBDA_FUNCTION_MEMORY_SIZE",
    "AWS_LAMBDA_FUNCTION_NAME",
    "AWS_LAMBDA_FUNCTION_VERSION",
    "AWS_LAMBDA_INITIALIZATION_TYPE",
    "AWS_LAMBDA_LOG_GROUP_NAME",
    "AWS_LAMBDA_LOG_STREAM_NAME",
    "AWS_LAMBDA_MAX_CONCURRENCY",
    "AWS_LAMBDA_RUNTIME_API",
    "AWS_REGION",
    "AWS_SESSION_TOKEN",
    "LAMBDA_RUNTIME_DIR",
    "LAMBDA_TASK_ROOT",
    "_HANDLER",
    "_X_AMZN_TRACE_ID",
];

/// A settings file that has passed its check. A file that does not exist counts as empty.
#[derive(Clone, Debug)]
pub(crate) struct SettingsFile {
    pub(crate) path: PathBuf,
    pub(crate) text: String,
    pub(crate) content: File,
    /// The stage that the flag names, or else the stage in the file.
    pub(crate) stage: Option<String>,
    /// For a preview without a file: the file from which its settings follow. The user must correct that one.
    base: Option<PathBuf>,
    /// The flags that choose the file, or that base.
    args: SettingsArgs,
}

impl SettingsFile {
    /// Reads the file that the flags choose, and checks it.
    pub(crate) fn read(project: &Project, args: &SettingsArgs) -> Result<Self, Trouble> {
        if let Some(derived) = SettingsFile::of_preview(project, args, SettingsFile::read)? {
            return Ok(derived);
        }

        let file = SettingsFile::read_alone(project, args)?;
        let Some(of_package) = text_to_inherit(project, args)? else { return Ok(file) };

        let missing = stage::missing(&table(&file.text)?, &table(&of_package)?);
        if missing.is_empty() {
            return Ok(file);
        }

        file.require_file()?;
        Err(Trouble::new(format!("{} says nothing about some options of {FILE}", shown(&file.path)))
            .details(missing.iter().map(|option| option.path.join(".")))
            .hint(format!(
                "run `{}`, which copies them; to differ, write another value, or name the option in `without = […]`",
                args.init_command()
            )))
    }

    /// Like [`read`](Self::read), but a stage may lack what it inherits.
    pub(crate) fn read_alone(project: &Project, args: &SettingsArgs) -> Result<Self, Trouble> {
        if let Some(derived) = SettingsFile::of_preview(project, args, SettingsFile::read_alone)? {
            return Ok(derived);
        }

        let text = read_text(&path(project, args))?.unwrap_or_default();
        SettingsFile::with_text(project, args, text)
    }

    /// Derives the settings of a preview that has no file. `None` for any other stage.
    ///
    /// The path is the one that the preview's file would have, so that nothing overwrites its base.
    pub(crate) fn of_preview(
        project: &Project,
        args: &SettingsArgs,
        read: fn(&Project, &SettingsArgs) -> Result<Self, Trouble>,
    ) -> Result<Option<Self>, Trouble> {
        let is_derived = args.settings.is_none() && !path(project, args).exists();
        let Some(preview) = args.stage.as_deref().and_then(Preview::named).filter(|_| is_derived) else {
            return Ok(None);
        };

        let base_stage =
            Some(preview.kind()).filter(|&kind| project.root.join(file_name(Some(kind))).exists());
        let base = read(project, &SettingsArgs { stage: base_stage.map(str::to_owned), settings: None })?;
        base.require_file()?;

        let derived = SettingsFile::with_text(project, args, preview.settings(&base.text, base_stage)?)?;
        Ok(Some(SettingsFile { base: Some(base.path), args: base.args, ..derived }))
    }

    /// Checks a text that is to become the file's content.
    pub(crate) fn with_text(project: &Project, args: &SettingsArgs, text: String) -> Result<Self, Trouble> {
        let path = path(project, args);
        let checked = File::read(&text).map_err(Trouble::from).and_then(|content| {
            check_sections(&content)?;
            Ok(content)
        });
        let content = checked.map_err(|trouble| trouble.about_settings(&path))?;

        if let Some(Ok(of_package)) = text_to_inherit(project, args)?.as_deref().map(File::read) {
            stage::check_apart((&shown(&path), &content), (FILE, &of_package))?;
        }
        let stage = args.stage.clone().or(content.stage().map(str::to_owned));
        Ok(SettingsFile { path, text, content, stage, base: None, args: args.clone() })
    }

    /// The settings of a workflow. The file must name all its stores, because a name that is made up here would be lost.
    pub(crate) fn for_workflow(&self, described: &Described) -> Result<Settings, Trouble> {
        let is_named = |cloud: &str| {
            let section = self.content.clouds.get(cloud);
            section.is_some_and(|one| one.table.is_some() || one.database.is_some() || one.same_as.is_some())
        };
        let mut clouds = described.all_declared().into_iter();

        let Some(cloud) =
            clouds.find(|cloud| cloud.provider.row().storage != Storage::Database && !is_named(cloud.name))
        else {
            self.require_resident_buckets(described)?;
            return self.with_any_names(described);
        };

        self.require_file()?;
        Err(Trouble::new(format!("{} lacks the names for the cloud `{}`", shown(self.source()), cloud.name))
            .hint(format!("run `{}`, and commit that file", self.init_command())))
    }

    fn require_resident_buckets(&self, described: &Described) -> Result<(), Trouble> {
        let Some(home) = Draft::new(&self.text)?.add_resident_buckets(described).pop() else { return Ok(()) };

        Err(Trouble::new(format!(
            "`[clouds.{home}]` in {} has no `resident_bucket`, which functions with the key `home` need",
            shown(self.source())
        ))
        .hint(format!("run `{}`, and commit that file", self.init_command())))
    }

    /// The settings of a workflow, with examples in place of the names that the file lacks.
    pub(crate) fn with_any_names(&self, described: &Described) -> Result<Settings, Trouble> {
        Settings::with_any_names(&self.text, described, self.stage.as_deref())
            .map_err(|trouble| trouble.about_settings(self.source()))
    }

    /// Refuses a file that does not exist. New names would not be those of the stores that the file had.
    pub(crate) fn require_file(&self) -> Result<(), Trouble> {
        if !self.text.is_empty() || self.path.exists() {
            return Ok(());
        }

        let previews =
            if self.args.stage.is_some() { "; only a preview such as `pr-123` needs none" } else { "" };
        let instead = self.similar_stage().map(|stage| format!("did you mean `--stage {stage}`? if not, "));
        Err(Trouble::new(format!("{} does not exist", shown(&self.path))).hint(format!(
            "{}restore that file if its deployment exists; for a new deployment, run `{}`, and commit that file{previews}",
            instead.unwrap_or_default(),
            self.init_command()
        )))
    }

    /// The stage with a file that a misspelt `--stage` probably means.
    fn similar_stage(&self) -> Option<String> {
        let files = fs::read_dir(self.path.parent()?).ok()?.flatten();
        let stages = files.filter_map(|file| stage_of_file(&file.file_name()).map(str::to_owned));
        nearest(self.args.stage.as_ref()?, stages)
    }

    /// The file that the user edits to change these settings.
    pub(crate) fn source(&self) -> &Path {
        self.base.as_ref().unwrap_or(&self.path)
    }

    /// Whether these are the settings of a preview that has no file.
    pub(crate) fn is_derived(&self) -> bool {
        self.base.is_some()
    }

    /// The folder with the user's own Terraform. All previews of a kind share one, unless a preview has its own.
    pub(crate) fn own_terraform(&self, args: &SettingsArgs) -> PathBuf {
        let own = self.path.with_file_name(format!("terraform{}", args.suffix()));
        match args.named_stage().and_then(Preview::named) {
            Some(preview) if !own.exists() => own.with_extension(preview.kind()),
            _ => own,
        }
    }

    /// The section `[deploy.PROVIDER]`.
    pub(crate) fn root(&self, provider: Provider) -> RootSection {
        self.content.deploy.as_ref().and_then(|deploy| deploy.root(provider)).cloned().unwrap_or_default()
    }

    pub(crate) fn has_workers(&self) -> bool {
        self.content.clouds.values().any(|cloud| cloud.database.is_some())
    }

    pub(crate) fn init_command(&self) -> String {
        self.args.init_command()
    }
}

/// The path of the file that the flags choose.
pub(crate) fn path(project: &Project, args: &SettingsArgs) -> PathBuf {
    match &args.settings {
        Some(given) => std::path::absolute(given).unwrap_or_else(|_| given.clone()),
        None => project.root.join(file_name(args.stage.as_deref())),
    }
}

/// The package's own settings, if the flags choose those of one of its stages.
pub(crate) fn text_to_inherit(project: &Project, args: &SettingsArgs) -> Result<Option<String>, Trouble> {
    let is_of_stage = |stage| path(project, args) == project.root.join(file_name(Some(stage)));
    if !args.named_stage().is_some_and(is_of_stage) {
        return Ok(None);
    }
    read_text(&project.root.join(FILE))
}

/// Reads a file. `None` if the file does not exist.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>, Trouble> {
    match jointlambda_encoding::read(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(failed_to("read", path, &error)),
    }
}

/// Parses settings that may be incomplete.
pub(crate) fn table(text: &str) -> Result<toml::Table, Trouble> {
    text.parse().map_err(|_| File::read(text).expect_err("the text is no TOML").into())
}

/// Refuses a section `[deploy.PROVIDER]` whose environment the platform would refuse, or that sets what a release sets.
fn check_sections(file: &File) -> Result<(), Trouble> {
    for &provider in Provider::ALL {
        let Some(section) = file.deploy.as_ref().and_then(|deploy| deploy.root(provider)) else { continue };
        let has = |name: &str| Trouble::new(format!("`[deploy.{provider}]` in {FILE} has `{name}`"));
        let environment = section.variables.get("environment").map(Value::as_object);

        if environment.is_some_and(|all| all.is_none_or(|all| !all.values().all(Value::is_string))) {
            return Err(Trouble::new(format!(
                "`environment` of `[deploy.{provider}]` in {FILE} is no table of texts"
            ))
            .hint("put each value in quotes, as in `environment = { PORT = \"8080\" }`"));
        }

        let of_release = "remove it: a release makes the signing secret and the keys for other clouds, and keeps them in the account";
        if let Some(name) =
            ["keys", "environments"].into_iter().find(|name| section.variables.contains_key(*name))
        {
            return Err(has(name).hint(of_release));
        }

        for name in environment.flatten().into_iter().flat_map(Map::keys).chain(&section.secrets) {
            if is_cloud_key(name) || name == KEYS {
                return Err(has(name).hint(of_release));
            }
            if provider == Provider::AWS && RESERVED_ON_LAMBDA.contains(&name.as_str()) {
                return Err(has(name).hint("remove it: Lambda sets that variable itself"));
            }
            if !is_variable(name) {
                return Err(has(name).hint("name a variable with a letter, and then letters, digits and `_`"));
            }
        }
    }
    Ok(())
}

/// Source: `Environment` in the API reference of Lambda.
fn is_variable(name: &str) -> bool {
    name.len() > 1
        && name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(lines: &str) -> Result<(), String> {
        let text = format!(
            "[deploy]\nprovider = 'aws'\nregion = 'us-east-1'\nbucket = 'state'\n[deploy.aws]\n{lines}"
        );
        check_sections(&File::read(&text).unwrap()).map_err(|trouble| trouble.lines())
    }

    #[test]
    fn the_settings_may_not_hold_what_the_account_keeps() {
        assert_eq!(check("secrets = ['STRIPE_KEY']\nenvironment = { RUST_LOG = 'info' }"), Ok(()));

        for lines in [
            "keys = 'hidden'",
            "environment = { JOINTLAMBDA_KEYS = 'hidden' }",
            "secrets = ['AWS_ACCESS_KEY_ID']",
        ] {
            let refusal = check(lines).unwrap_err();
            assert!(refusal.contains("remove it") && !refusal.contains("hidden"), "{refusal}");
        }
    }

    #[test]
    fn an_environment_that_lambda_would_refuse_is_refused() {
        for (lines, cause) in [
            ("environment = { PORT = 1 }", "no table of texts"),
            ("environment = { AWS_REGION = 'us-east-1' }", "Lambda sets that variable"),
            ("secrets = ['STRIPE-KEY']", "name a variable with a letter"),
        ] {
            assert!(check(lines).unwrap_err().contains(cause), "{lines}");
        }
    }
}
