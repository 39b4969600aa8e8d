//! Makes the client of a deployment.

use futures_util::future::BoxFuture;
use jointlambda_runtime::{
    backend::StoreError, client::Client, definition::Definition, runtime::Options, untyped::AnyWorkflow,
};

use crate::{
    CloudSettings, Platform, Policies, SettingsError, backends, from_toml, keys_of_environment, old_tables,
    options, placed,
};

/// Asks a store under which settings a deployment was first made in it. `None` if it does not know the deployment.
/// It refuses a client without old tables if its keys may still be in one.
pub type Locate = fn(
    definition: &'static Definition,
    clouds: Vec<CloudSettings>,
    has_old_tables: bool,
) -> BoxFuture<'static, Result<Option<Vec<CloudSettings>>, StoreError>>;

/// A workflow where it is deployed.
#[derive(Clone, Debug)]
pub struct Deployed {
    /// The definition, with the placement of the settings.
    pub definition: &'static Definition,
    /// Its clouds, in the order of the definition.
    pub clouds: Vec<CloudSettings>,
    /// The options of its runs, with the secrets of the environment.
    pub options: Options,
    /// The settings, for `moved_from`. Empty without a file.
    text: String,
}

impl Deployed {
    /// Reads the content of a `jointlambda.toml`, which other workflows may share.
    ///
    /// # Errors
    /// The text is invalid or does not fit the workflow, or `JOINTLAMBDA_KEYS` holds no secrets.
    pub fn by_settings(text: &str, workflow: AnyWorkflow) -> Result<Self, SettingsError> {
        let mut own = Deployed::alone(text, workflow.definition)?;
        for child in workflow.family().iter().skip(1) {
            let Deployed { definition, options, .. } = Deployed::alone(text, child.definition)?;
            own.options = own.options.child(definition, options.deadline_of(definition));
        }
        Ok(own)
    }

    fn alone(text: &str, definition: &'static Definition) -> Result<Self, SettingsError> {
        let clouds: Vec<_> = definition.clouds.iter().map(|cloud| cloud.name).collect();
        let text = jointlambda_settings::for_workflow(text, definition.name, &clouds)?;
        let definition = placed(&text, definition)?;
        let clouds = from_toml(&text, definition)?;
        Deployed::of(text, definition, clouds)
    }

    /// Puts all clouds of a workflow on the database at `address`.
    ///
    /// # Errors
    /// The text is not a PostgreSQL URL or has a password, or `JOINTLAMBDA_KEYS` holds no secrets.
    pub fn on_database(address: &str, definition: &'static Definition) -> Result<Self, SettingsError> {
        Deployed::of(String::new(), definition, crate::on_database(definition, address)?)
    }

    /// Gives the functions of a workflow without a settings file, and those of its descendants, these timeouts and retries.
    ///
    /// # Errors
    /// A policy does not fit its function.
    pub fn with_policies(
        mut self,
        workflow: AnyWorkflow,
        policies: &Policies,
    ) -> Result<Self, SettingsError> {
        let placed = self.options.place_family(workflow, &|name| policies.of(name));
        self.options = placed.map_err(|error| crate::misplaced(&error, crate::FILE))?;
        self.definition = self.options.placement_of(workflow);
        Ok(self)
    }

    fn of(
        text: String,
        definition: &'static Definition,
        clouds: Vec<CloudSettings>,
    ) -> Result<Self, SettingsError> {
        let options = options(&text)?.placed(definition).keys(keys_of_environment()?);
        Ok(Deployed { definition, clouds, options, text })
    }

    /// The workflow's part of the settings. Empty without a file.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// A client. It does not connect yet.
    ///
    /// # Errors
    /// A cloud has no credentials, or its provider is not in `platforms`.
    pub fn client(
        self,
        workflow: AnyWorkflow,
        platforms: &'static [Platform],
    ) -> Result<Client, SettingsError> {
        let Deployed { definition, clouds, options, text } = self;
        let own = backends(platforms, definition, &clouds)?;
        let old = old_tables(platforms, &text, definition)?;
        let has_old_tables = !old.is_empty();
        let client = Client::of(workflow, own, options).moved_from_stores(old);
        let home = clouds[usize::from(definition.home)].provider;
        let Some(locate) =
            platforms.iter().find(|platform| platform.provider == home).and_then(|home| home.locate)
        else {
            return Ok(client);
        };
        Ok(client.located_by(Box::new(move || {
            let located = locate(definition, clouds.clone(), has_old_tables);
            Box::pin(async move {
                let located = located.await?.map(|clouds| backends(platforms, definition, &clouds));
                located.transpose().map_err(|error| StoreError::Denied(error.to_string()))
            })
        })))
    }
}
