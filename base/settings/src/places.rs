//! A stage can put each cloud on another provider and in another region than the code declares.
//!
//! The code, the binaries, the lock files and the client's type stay the same.
//!
//! ```sh
//! cargo jointlambda init --stage cn --cloud AWS=aliyun:cn-hongkong --cloud ALIYUN=aws:eu-central-1
//! cargo jointlambda deploy --stage cn
//! ```
//!
//! `init` writes `provider` and `region` into the stage's file, and names a state bucket at the stage's home. It refuses another
//! place for a cloud whose table and bucket already have names in that file.
//!
//! The package needs a binary for each provider of the stage, and each function must fit the limits of its real provider. Two
//! clouds can share a region only with `same_as`.
//!
//! For a cloud that has moved, the stage inherits the options of `jointlambda.toml` as follows:
//!
//! - `environment` and `secrets` of `[deploy.PROVIDER]` follow the cloud into the section of its new provider.
//! - The other options of `[deploy.PROVIDER]` stay with their provider, unless they name a region that the stage has left.
//! - `endpoint` and the `layers` of functions are not inherited.
//! - `qualifier` and `gpu_type` are not inherited on another provider.
//!
//! `init` lists the options that do not follow a cloud, such as `url_authorization` or `policy_arns`.

use jointlambda_providers::{Provider, Storage, nearest};

use crate::{Declared, Mistake, Section, Sections};

impl<'d> Declared<'d> {
    /// Its provider and its region.
    pub fn place(&self) -> (Provider, &'d str) {
        (self.provider, self.region)
    }

    /// The cloud where its section puts it. A section that cannot move it leaves it as declared, and is refused elsewhere.
    pub(crate) fn located_by(self, section: &'d Section) -> Self {
        if !section.may_relocate() {
            return self;
        }

        let provider = section.provider.as_deref().and_then(Provider::named).unwrap_or(self.provider);
        Declared { provider, region: section.region.as_deref().unwrap_or(self.region), ..self }
    }
}

impl Section {
    /// Whether `provider` and `region` may differ from the source. A database says by itself where its cloud is.
    pub(crate) fn may_relocate(&self) -> bool {
        self.stage.is_some() && self.database.is_none()
    }
}

/// The clouds at the places that a stage gives them, in the declared order. A cloud that is the same as a relocated one
/// follows that one.
pub fn located<'d>(sections: &'d Sections, declared: &[Declared<'d>]) -> Vec<Declared<'d>> {
    let new_place = |name: &str| {
        let cloud = declared.iter().find(|cloud| cloud.name == name)?;
        Some(cloud.located_by(sections.get(name)?).place()).filter(|place| *place != cloud.place())
    };

    let each = declared.iter().map(|cloud| {
        let same_as = sections.get(cloud.name).and_then(|section| section.same_as.as_deref());
        let (provider, region) = new_place(same_as.unwrap_or(cloud.name)).unwrap_or(cloud.place());
        Declared { provider, region, ..*cloud }
    });
    each.collect()
}

/// The provider with this name, if a stage can put a cloud there. `place` says where the name is written.
///
/// # Errors
/// There is no such provider, or its clouds are databases.
pub fn provider_for_stage(name: &str, place: impl FnOnce() -> String) -> Result<Provider, Mistake> {
    let hint = match Provider::named(name) {
        Some(provider) if provider.row().storage != Storage::Database => return Ok(provider),
        Some(_) => "to run a cloud on PostgreSQL, give its section a `database` instead".to_owned(),
        None => {
            let with_services =
                Provider::ALL.iter().filter(|provider| provider.row().storage != Storage::Database);
            let ids = Vec::from_iter(with_services.map(|provider| provider.id()));
            let guess = nearest(name, &ids).map(|id| format!("did you mean `{id}`? ")).unwrap_or_default();
            format!("{guess}write `{}`", ids.join("` or `"))
        }
    };
    Err(Mistake::new(format!("{} is `{name}`", place()), hint))
}

/// Repeats the macros' checks of a workflow's regions for the clouds that a stage has relocated.
pub(crate) fn check_regions(
    sections: &Sections,
    declared: &[Declared<'_>],
    place: &str,
) -> Result<(), Mistake> {
    let has_own_stores = |name: &str| sections.get(name).is_some_and(|section| section.table.is_some());
    let real = located(sections, declared);
    let with_stores = || real.iter().zip(declared).filter(|(cloud, _)| has_own_stores(cloud.name));

    for (cloud, _) in with_stores().filter(|(cloud, source)| cloud.place() != source.place()) {
        let Declared { name, provider, region } = *cloud;

        for (other, _) in with_stores().filter(|(other, _)| other.name != name && other.provider == provider)
        {
            let both = format!("`[clouds.{name}]` and `[clouds.{}]` in {place}", other.name);
            if other.region == region {
                return Err(Mistake::new(
                    format!("{both} are both in {} {region}", provider.name()),
                    format!(
                        "give one of them another place; or write only `same_as = \"{name}\"` in `[clouds.{}]`",
                        other.name
                    ),
                ));
            }
            if provider.partition_of(other.region) != provider.partition_of(region) {
                return Err(Mistake::new(
                    format!(
                        "{both} are in `{region}` and `{}`, and no account of {} has both",
                        other.region,
                        provider.name()
                    ),
                    "use regions of one partition",
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FILE, File, resolve};

    const SOURCE: [Declared<'static>; 2] = [
        Declared { name: "HOME", provider: Provider::AWS, region: "eu-central-1" },
        Declared { name: "AWAY", provider: Provider::ALIYUN, region: "cn-hongkong" },
    ];
    const SWAPPED: &str = "
        clouds.HOME = { provider = 'aliyun', region = 'cn-shanghai', table = 'ins/tab', bucket = 'one', stage = 'cn' }
        clouds.AWAY = { provider = 'aws', region = 'us-east-1', table = 'tab', bucket = 'two', stage = 'cn', profile = 'us' }";

    fn places(text: &str) -> Result<Vec<String>, String> {
        let sections = File::read(text).unwrap().clouds;
        let clouds = resolve(&sections, &SOURCE, FILE).map_err(|mistake| mistake.to_string())?;

        let resolved = clouds.iter().map(|cloud| (cloud.provider, &*cloud.region));
        assert!(resolved.eq(located(&sections, &SOURCE).iter().map(Declared::place)), "{text}");
        Ok(clouds.iter().map(|cloud| format!("{}:{}", cloud.provider, cloud.region)).collect())
    }

    #[test]
    fn only_a_stage_puts_a_cloud_elsewhere() {
        assert_eq!(places(SWAPPED).unwrap(), ["aliyun:cn-shanghai", "aws:us-east-1"]);
        assert!(
            places(&SWAPPED.replace(", stage = 'cn'", "")).unwrap_err().contains("`aws` in the workflow")
        );

        let (home, _) = SWAPPED.split_once("clouds.AWAY").unwrap();
        assert_eq!(
            places(&format!("{home}clouds.AWAY.same_as = 'HOME'")).unwrap(),
            ["aliyun:cn-shanghai"; 2]
        );
    }

    #[test]
    fn a_place_that_cannot_be_is_refused() {
        let home_on_aws = |region| format!("'aws', region = '{region}', table = 'tab'");
        let home = "'aliyun', region = 'cn-shanghai', table = 'ins/tab'";

        for (from, to, why) in [
            ("'aliyun'", "'aliyum'", "did you mean `aliyun`?"),
            ("'aliyun'", "'server'", "give its section a `database`"),
            ("cn-shanghai", "Shanghai", "`region` of `[clouds.HOME]`"),
            ("region = 'cn-shanghai', ", "", "a cloud on another provider needs one"),
            ("ins/tab", "tab", "write `INSTANCE/TABLE`"),
            (home, &home_on_aws("us-east-1"), "write only `same_as = \"HOME\"` in `[clouds.AWAY]`"),
            (home, &home_on_aws("cn-north-1"), "one partition"),
        ] {
            let refusal = places(&SWAPPED.replace(from, to)).unwrap_err();
            assert!(refusal.contains(why), "{refusal}");
        }
    }

    #[test]
    fn a_profile_is_for_the_real_provider_of_its_cloud() {
        let file = File::read(SWAPPED).unwrap();
        let profiles =
            [Provider::AWS, Provider::ALIYUN].map(|one| file.credentials_on(one, &SOURCE).unwrap().profile);

        assert_eq!(profiles, [Some("us".to_owned()), None]);
    }
}
