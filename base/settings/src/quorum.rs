//! `[quorum]`: three stores that hold the rows and objects of all clouds, so that any one may be lost.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{
    CloudSettings, Declared, File, Mistake, Section,
    database::{self, Url, Variables},
    resolve,
};

/// The region of a store that is no cloud.
const REGION: &str = "spare";
/// The name of a TableStore instance has room for two digits.
const GENERATIONS: u32 = 99;

/// A quorum keeps all run state in three stores, so that runs survive the loss of one store. See `docs/run/quorum.md`.
///
/// A store is a cloud's table and bucket, or a PostgreSQL database. Adding a quorum, or changing its `stores` or its
/// `generation`, makes a new version, although the workflow's hash stays the same.
///
/// ```toml
/// [quorum]
/// stores = ["AWS", "ALIYUN", "SPARE"]
///
/// [stores.SPARE]
/// database = "postgres://jl_run@db.example.org/quorum"
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuorumSection {
    /// The names of the three stores: two clouds of the workflow, and then the *spare*, which is a third cloud or a section
    /// `[stores.NAME]`.
    ///
    /// Two stores may not be in the same region of one provider, or on the same database server.
    ///
    /// A quorum has its own tables and buckets. Their names end in `-q1`, and the name of its TableStore instance ends in `q1`,
    /// where 1 is the generation. In PostgreSQL, a key prefix separates the quorum's rows from the others.
    pub stores: Vec<String>,
    /// A number from 1 to 99. The default is 1.
    ///
    /// Another number gives the quorum three new, empty stores. See `docs/run/move.md#replace-a-lost-store-of-a-quorum`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u32>,
    /// The name of a store that is permanently lost, such as `"AWS"`. jointlambda sends that store no more requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<String>,
}

/// You need this section only if the spare of the quorum is not a cloud of the workflow. `NAME` is the last name in `stores`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoreSection {
    /// The URL of a PostgreSQL database without a password, or an environment variable that holds the whole URL, as in
    /// `"$SPARE_URL"`.
    ///
    /// The database cannot have shards. If the URL names a role that may create tables, you need not create jointlambda's tables
    /// first.
    pub database: String,
}

/// All that the settings say about a quorum. Functions get it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Written {
    /// `[quorum]`.
    pub quorum: Option<QuorumSection>,
    /// `[stores]`.
    pub stores: BTreeMap<String, StoreSection>,
}

/// Where the stores of a quorum are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// Without the quorum that they are in.
    pub(crate) stores: [CloudSettings; 3],
    /// Its generation.
    pub generation: u32,
    /// The position of a store that is gone for good.
    pub lost: Option<usize>,
}

impl Quorum {
    /// The first store, the second, and the spare. One that is a cloud equals that cloud.
    pub fn stores(self: &Arc<Self>) -> [CloudSettings; 3] {
        self.stores.clone().map(|store| CloudSettings { quorum: Some(self.clone()), ..store })
    }

    /// Identifies the quorum, as [`CloudSettings::place`] does a table.
    pub fn place(&self) -> String {
        let stage = self.stores[0].stage.as_deref().unwrap_or_default();
        format!(
            "quorum/{}/{stage}/{}",
            self.generation,
            self.stores.each_ref().map(CloudSettings::place).join("+")
        )
    }
}

impl File {
    /// What the file says about a quorum.
    pub fn written_quorum(&self) -> Written {
        Written { quorum: self.quorum.clone(), stores: self.stores.clone() }
    }

    /// The positions of the two clouds that hold all rows while no store is down, among the `clouds` of a workflow.
    pub fn replicas<'c>(&self, clouds: impl Iterator<Item = &'c str> + Clone) -> Option<[usize; 2]> {
        let [first, second] = self.quorum.as_ref()?.stores.first_chunk()?;
        Some([
            clouds.clone().position(|name| name == first)?,
            clouds.clone().position(|name| name == second)?,
        ])
    }
}

impl Written {
    /// Puts all `clouds` of a workflow on the quorum, if there is one. Those that are its stores get a table and a
    /// bucket of its own. `place` says where it is written.
    ///
    /// # Errors
    /// It does not name three known stores, or two of them can fail together.
    pub fn apply(
        &self,
        clouds: &mut [CloudSettings],
        place: &str,
        variables: Variables<'_>,
    ) -> Result<(), Mistake> {
        let names = self.quorum.as_ref().map_or(&[][..], |quorum| &quorum.stores);
        let is_cloud = |name: &String| clouds.iter().any(|cloud| cloud.name == *name);
        if let Some(name) = self.stores.keys().find(|name| names.last() != Some(name) || is_cloud(name)) {
            return Err(Mistake::new(
                format!("`[stores.{name}]` in {place} is not the spare of a quorum"),
                "name it last in `stores` of `[quorum]`, with a name that no cloud has",
            ));
        }
        let Some(QuorumSection { generation, lost, .. }) = &self.quorum else { return Ok(()) };
        let wrong = |what: String, hint: &str| Mistake::new(format!("`[quorum]` in {place} {what}"), hint);
        let [first, second, spare] = names else {
            return Err(wrong(
                format!("has {} stores", names.len()),
                "name three: two clouds of the workflow, and a spare",
            ));
        };
        let generation = generation.unwrap_or(1);
        if !(1..=GENERATIONS).contains(&generation) {
            return Err(wrong(
                format!("has the generation {generation}"),
                &format!("write 1 to {GENERATIONS}"),
            ));
        }
        let store = |name: &String| match (
            clouds.iter().find(|cloud| cloud.name == *name),
            self.stores.get(name),
        ) {
            (Some(cloud), _) => renamed(cloud, generation, place),
            (None, Some(section)) => section.settings(name, clouds[0].stage.clone(), place, variables),
            (None, None) => Err(wrong(
                format!("names `{name}`, which is no cloud of this workflow with a store of its own"),
                "each workflow must use that cloud, without `same_as`: declare it, and name it in the `on` or the `failover` of a function; the spare may be a `[stores.NAME]` instead",
            )),
        };
        let stores = [store(first)?, store(second)?, store(spare)?];
        check_apart(&stores, variables)
            .map_err(|what| wrong(what, "give each store one server, or a region, of its own"))?;
        let lost = position_of_lost(&stores, lost.as_deref())
            .map_err(|what| wrong(what, "name one of its stores"))?;
        let quorum = Arc::new(Quorum { stores, generation, lost });
        for cloud in clouds {
            let own = quorum.stores.iter().find(|store| store.name == cloud.name).unwrap_or(cloud);
            *cloud = CloudSettings { quorum: Some(quorum.clone()), ..own.clone() };
        }
        Ok(())
    }
}

impl StoreSection {
    fn settings(
        &self,
        name: &str,
        stage: Option<String>,
        place: &str,
        variables: Variables<'_>,
    ) -> Result<CloudSettings, Mistake> {
        let def = Declared {
            name,
            provider: database::provider().expect("servers are a provider"),
            region: REGION,
        };
        let of = |key: &str| format!("`{key}` of `[stores.{name}]` in {place}");
        resolve::server(&def, &Section { stage, ..Section::default() }, &self.database, variables, of)
    }
}

pub(crate) fn position_of_lost(
    stores: &[CloudSettings],
    lost: Option<&str>,
) -> Result<Option<usize>, String> {
    let position = |name| {
        stores
            .iter()
            .position(|store| store.name == name)
            .ok_or_else(|| format!("says that `{name}` is lost"))
    };
    lost.map(position).transpose()
}

/// A cloud with the table and the bucket of a generation. In a database, the keys of a quorum have a prefix instead.
fn renamed(cloud: &CloudSettings, generation: u32, place: &str) -> Result<CloudSettings, Mistake> {
    if cloud.database().is_some() {
        return Ok(cloud.clone());
    }
    let table = match cloud.table.split_once('/') {
        Some((instance, table)) => format!("{instance}q{generation}/{table}"),
        None => format!("{}-q{generation}", cloud.table),
    };
    let (bucket, row) = (format!("{}-q{generation}", cloud.bucket), cloud.provider.row());
    let of =
        |key: &str| format!("with the suffix of the quorum, `{key}` of `[clouds.{}]` in {place}", cloud.name);
    resolve::check_table(cloud.provider, &table, || of("table"))?;
    resolve::check_name(row, &row.bucket_name, &bucket, || of("bucket"))?;
    Ok(CloudSettings { table, bucket, ..cloud.clone() })
}

/// Checks that no failure takes two stores. The message has no URL, which may have a password.
fn check_apart(stores: &[CloudSettings; 3], variables: Variables<'_>) -> Result<(), String> {
    let mut taken = BTreeMap::new();
    for store in stores {
        let (domains, word) = match store.database() {
            None => (vec![format!("{}/{}", store.provider, store.region)], "in one region"),
            Some(written) => {
                let own = variables(&database::variable(&store.name)).filter(|address| !address.is_empty());
                let address = own.or_else(|| database::from_variable(written, variables));
                let [url] = database::urls(address.as_deref().unwrap_or(written))[..] else {
                    return Err(format!("names `{}`, which has shards", store.name));
                };
                (Url::of(url).map_or_else(|| vec![url.to_owned()], Url::servers), "on one server")
            }
        };
        if let Some(other) = domains.iter().find_map(|domain| taken.get(domain)) {
            return Err(format!("has `{other}` and `{}` {word}", store.name));
        }
        taken.extend(domains.into_iter().map(|domain| (domain, &store.name)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use jointlambda_providers::Provider;

    use super::*;
    use crate::{FILE, HomeTable};

    const CLOUDS: &str = r#"
        clouds.AWS = { table = "tab", bucket = "bkt", stage = "dev" }
        clouds.ALI = { table = "ins/tab", bucket = "cup", stage = "dev" }
        clouds.NEAR = { table = "tub", bucket = "pot", stage = "dev" }
        clouds.HOME = { database = "postgres://db.example.org/home", stage = "dev" }
    "#;
    const USUAL: &str = r#"
        quorum.stores = ["AWS", "ALI", "SPARE"]
        stores.SPARE.database = "postgres://DB.example.org:5432/spare"
    "#;

    fn read(text: &str) -> Result<Vec<CloudSettings>, Mistake> {
        let declared = [
            ("AWS", Provider::AWS),
            ("ALI", Provider::ALIYUN),
            ("NEAR", Provider::AWS),
            ("HOME", Provider::SERVER),
        ];
        let declared = declared.map(|(name, provider)| Declared { name, provider, region: "ap-northeast-1" });
        let file = File::read(&format!("{CLOUDS}{text}"))?;
        let mut clouds = crate::resolve(&file.clouds, &declared, FILE)?;
        let variables =
            |name: &str| (name == "URL").then(|| "postgres://u:hidden@db.example.org/x".to_owned());
        file.written_quorum().apply(&mut clouds, FILE, &variables).map(|()| clouds)
    }

    #[test]
    fn all_clouds_share_stores_that_no_other_generation_has() {
        let clouds = read(USUAL).unwrap();
        let place =
            "quorum/1/dev/aws/ap-northeast-1/tab-q1+aliyun/ap-northeast-1/insq1/tab+server/spare/spare";
        assert_eq!(clouds.iter().map(CloudSettings::place).collect::<Vec<_>>(), [place; 4]);
        assert_eq!(clouds[0].quorum.as_ref().unwrap().stores()[..2], clouds[..2]);
        let next = read(&format!("quorum.generation = 2{USUAL}")).unwrap();
        assert_eq!([&clouds[1].bucket, &next[1].bucket, &next[2].bucket], ["cup-q1", "cup-q2", "pot"]);
        assert_eq!(read(&format!("quorum.lost = 'ALI'{USUAL}")).unwrap()[0].place(), place);
    }

    #[test]
    fn moved_from_names_a_whole_quorum() {
        let cloud = read(&format!("quorum.lost = 'ALI'{USUAL}")).unwrap().remove(3);
        let text = toml::to_string(&BTreeMap::from([("moved_from", [HomeTable::of(&cloud)])])).unwrap();
        let old = File::read(&text).unwrap().moved_from.remove(0);
        let settings = old.settings_in(Some("dev"));
        assert_eq!((settings.place(), settings.quorum.unwrap().lost), (cloud.place(), Some(1)));
        assert!(!old.is_same(&HomeTable { generation: Some(2), ..old.clone() }));
        for wrong in [text.replace("generation = 1", ""), text.replace("lost = \"ALI", "lost = \"GCP")] {
            assert!(File::read(&wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn refuses_stores_that_are_unknown_or_fail_together() {
        let spare = "postgres://DB.example.org:5432/spare";
        for (text, why) in [
            (USUAL.replace("ALI", "NEAR"), "has `AWS` and `NEAR` in one region"),
            (USUAL.replace("ALI", "AWS"), "has `AWS` and `AWS` in one region"),
            (USUAL.replace("ALI", "HOME"), "has `HOME` and `SPARE` on one server"),
            (USUAL.replace("ALI", "HOME").replace(spare, "$URL"), "on one server"),
            (USUAL.replace("ALI", "GCP"), "names `GCP`, which is no cloud"),
            (USUAL.replace("\"ALI\", ", ""), "has 2 stores"),
            (USUAL.replace("\"SPARE\"", "\"HOME\""), "`[stores.SPARE]` in jointlambda.toml is not the spare"),
            (
                USUAL.replace("//", "//u:hidden@"),
                "`database` of `[stores.SPARE]` in jointlambda.toml has a password",
            ),
            (USUAL.replace(spare, "postgres://a/x postgres://b/x"), "has shards"),
            (format!("quorum.generation = 0{USUAL}"), "has the generation 0"),
            (format!("quorum.lost = 'HOME'{USUAL}"), "says that `HOME` is lost"),
        ] {
            let said = read(&text).unwrap_err().to_string();
            assert!(said.contains(why) && !said.contains("hidden") && !said.contains('\n'), "{said}");
        }
    }
}
