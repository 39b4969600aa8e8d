//! Writes a deployment in Terraform's JSON syntax. All functions here are pure.

pub(crate) mod alicloud;
pub(crate) mod aws;
pub(crate) mod child;
pub(crate) mod entrance;
pub(crate) mod events;
pub(crate) mod guards;
pub(crate) mod identity;
pub(crate) mod key_policies;
mod other_stages;
pub(crate) mod overrides;
pub(crate) mod residents;
pub(crate) mod root;
pub(crate) mod secrets;
pub(crate) mod yaml;

use std::collections::BTreeSet;

use jointlambda_providers::deployed::{CALLBACKS, EVENTS, KEYS, PUBLIC_URL, SECRET, SWEEPER};
use serde_json::{Map, Value, json};

use self::root::Spec;
use crate::{
    package::{
        described::{Described, Entrance},
        platform::Provider,
        program::Part,
        settings::{FILE, Settings},
    },
    trouble::Trouble,
};

/// How a policy names the functions of a cloud.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Naming {
    /// One name for each function.
    Each,
    /// One pattern with the prefix that all names share.
    Prefix,
    /// One pattern for the functions of all versions.
    AllVersions,
}

/// The first policy that has at most `longest` characters: one that names each function, or else one that
/// uses their prefix.
pub(crate) fn shortest<T: serde::Serialize>(longest: usize, policy: impl Fn(Naming) -> T) -> T {
    let all = policy(Naming::Each);
    if length_of(&all) <= longest { all } else { policy(Naming::Prefix) }
}

/// How many characters a policy has once Terraform knows the account.
fn length_of(policy: &impl serde::Serialize) -> usize {
    /// Placeholders for expressions, to measure the length: the account's number and the partition's name.
    const EXPRESSIONS: [(&str, &str); 2] = [
        ("${data.aws_caller_identity.current.account_id}", "123456789012"),
        ("${data.aws_partition.current.partition}", "aws-us-gov"),
    ];
    let text = serde_json::to_string(policy).expect("strings and maps serialise");
    EXPRESSIONS.iter().fold(text, |text, (from, to)| text.replace(from, to)).chars().count()
}

/// Refuses a policy that the provider would refuse half way through an `apply`.
fn check_policy(whose: &str, provider: Provider, length: usize, longest: usize) -> Result<(), Trouble> {
    if length <= longest {
        return Ok(());
    }

    let what = format!(
        "the policy of {whose} would have {length} characters, and {} takes {longest}",
        provider.name()
    );
    Err(Trouble::new(what).hint("use fewer regions, give tables and buckets shorter names, or deploy some workflows from another package"))
}

/// The longest name of a role, in bytes.
const ROLE_NAME_BYTES: usize = 64;

/// The place of a module, and facts about it that are not in the description.
#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    /// The cloud's name in the workflow, and its region.
    pub(crate) cloud: &'a str,
    pub(crate) region: &'a str,
    /// The path of the zip, relative to the module.
    pub(crate) zip: &'a str,
    pub(crate) zip_sha256: &'a [u8],
    /// Terraform uploads the zip to OSS, and passes this checksum so that Function Compute can check what it reads from there.
    pub(crate) zip_crc64: u64,
    /// The tag of the container image, if a function has `image`.
    pub(crate) image_tag: &'a str,
    /// The image that the program runs in.
    pub(crate) runtime: &'a str,
    /// AWS's word for the processor.
    pub(crate) architecture: &'a str,
}

/// Writes the functions on a cloud as text.
type Write = fn(&Described, &Settings, &Place<'_>) -> String;

/// The functions that write the documents for a provider.
pub(crate) struct Writer {
    /// The root, which calls the modules.
    pub(crate) root: &'static Spec,
    /// The module of a table and a bucket.
    pub(crate) store: fn() -> Value,
    /// The arguments of that module for a cloud.
    pub(crate) store_arguments: fn(&Described, &Settings, &str) -> Value,
    /// Whether the provider can protect a table from `destroy`. Otherwise the root does that.
    pub(crate) has_deletion_protection: bool,
    /// The module of the functions on a cloud.
    pub(crate) functions: fn(&Described, &Settings, &Place<'_>) -> Value,
    /// The arguments of that module: for the store in its region, and for all stores.
    pub(crate) function_arguments: fn(&str, &[&str]) -> Value,
    /// The module of the function that serves the HTTP API.
    pub(crate) http: entrance::Resources,
    /// The module of the function that accepts signals.
    pub(crate) signals: entrance::Resources,
    pub(crate) events: events::OfEvents,
    pub(crate) residents: residents::OfResidents,
    /// Gives one more policy to the role in a module with functions.
    pub(crate) attach: fn(module: &mut Value, label: &str, policy: &str),
    pub(crate) key_policies: key_policies::Language,
    /// Refuses a workflow whose roles would get a policy that is too long.
    pub(crate) check_roles: fn(&Described, &Settings) -> Result<(), Trouble>,
    /// What a child module has beyond a root, if anything.
    pub(crate) child: Option<OfChild>,
    /// The same functions for another tool, and the name of that file.
    pub(crate) beside: Option<(&'static str, Write)>,
}

/// The functions that adapt documents for a child module.
#[derive(Clone, Copy)]
pub(crate) struct OfChild {
    /// For the top document, whose caller passes the providers of these regions.
    pub(crate) top: fn(&mut Value, &BTreeSet<String>),
    /// For the module of a deployment's functions, and the arguments of its call.
    pub(crate) functions: fn(&mut Value, &mut Value),
    /// What a role of the caller needs beyond a key for functions.
    pub(crate) of_role: fn(&key_policies::Reached<'_>) -> Vec<crate::deployment::Statement>,
    /// The statement that allows something only to the functions in a region whose names have a pattern.
    pub(crate) only_for: fn(region: &str, functions: &str, crate::deployment::Statement) -> Value,
}

/// The file for Serverless Devs.
const SERVERLESS_DEVS_FILE: &str = "s.yaml";

/// The writer of a provider.
pub(crate) fn writer(provider: Provider) -> Result<&'static Writer, Trouble> {
    match provider {
        Provider::AWS => Ok(&Writer {
            root: &aws::ROOT,
            store: aws::store::module,
            store_arguments: aws::store::arguments,
            has_deletion_protection: true,
            functions: aws::functions::module,
            function_arguments: |_, all| aws::functions::arguments(all.iter().copied()),
            http: aws::functions::http,
            signals: aws::functions::signals,
            events: aws::events::OF_EVENTS,
            residents: aws::residents::OF_RESIDENTS,
            attach: aws::functions::attach,
            key_policies: aws::policy::OF_KEYS,
            check_roles: aws::policy::check_roles,
            child: Some(OfChild {
                top: aws::child::adapt_top,
                functions: aws::child::adapt_functions,
                of_role: aws::policy::of_role,
                only_for: aws::policy::only_for,
            }),
            beside: None,
        }),
        Provider::ALIYUN => Ok(&Writer {
            root: &alicloud::ROOT,
            store: alicloud::store::module,
            store_arguments: alicloud::store::arguments,
            has_deletion_protection: false,
            functions: alicloud::functions::module,
            function_arguments: |own, _| alicloud::functions::arguments(own),
            http: alicloud::functions::http,
            signals: alicloud::functions::signals,
            events: alicloud::events::OF_EVENTS,
            residents: alicloud::residents::OF_RESIDENTS,
            attach: alicloud::functions::attach,
            key_policies: alicloud::policy::OF_KEYS,
            check_roles: alicloud::policy::check_roles,
            child: None,
            beside: Some((SERVERLESS_DEVS_FILE, alicloud::serverless_devs::document)),
        }),
        other => Err(Trouble::new(format!("nothing is written for {} yet", other.name()))
            .hint("deploy its binaries by hand: `describe --json` says what there is to deploy")),
    }
}

/// The text that a function logs when it drops an unsigned event.
const UNSIGNED: &str = "not signed with the workflow's secret";

/// The comment that each document begins with.
pub(crate) fn note() -> String {
    format!(
        "Written by cargo-jointlambda {}. Changes belong into files of your own beside it.",
        env!("CARGO_PKG_VERSION")
    )
}

/// A document as text.
pub(crate) fn text(document: &Value) -> String {
    format!("{document:#}\n")
}

/// Escapes a string for Terraform, where `${` and `%{` would begin an expression.
pub(crate) fn literal(text: &str) -> String {
    text.replace("${", "$${").replace("%{", "%%{")
}

/// Unwraps the object that `json!({…})` makes.
pub(crate) fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(map) => map,
        other => unreachable!("not an object: {other}"),
    }
}

/// The environment variables of a function. `JOINTLAMBDA_TABLE`, `JOINTLAMBDA_BUCKET` and others are for its
/// own cloud, and one variable has the settings of all other clouds.
pub(crate) fn environment(settings: &Settings, cloud: &str, function: &str) -> Value {
    let own = settings.own(cloud).map(|(key, value)| (key.to_owned(), literal(value)));
    let others = ("CLOUDS".to_owned(), literal(&settings.others(cloud)));
    let placement = settings.placement().map(|placement| ("PLACEMENT".to_owned(), literal(&placement)));
    let itself = [("FUNCTION".to_owned(), function.to_owned()), ("CLOUD".to_owned(), cloud.to_owned())];
    let quorum = settings.quorum().map(|quorum| ("QUORUM".to_owned(), literal(&quorum)));
    let all = own.chain([others]).chain(placement).chain(quorum).chain(itself);
    all.map(|(key, value)| (format!("JOINTLAMBDA_{key}"), Value::from(value))).collect::<Map<_, _>>().into()
}

/// Gives the functions in the module of a deployment the URL for signals, from a variable.
pub(crate) fn tell_public_url(module: &mut Value) {
    module["variable"][entrance::PUBLIC_URL] =
        json!({ "type": "string", "description": "The URL that accepts the workflow's signals." });
    add_to_environments(module, PUBLIC_URL, &format!("${{var.{}}}", entrance::PUBLIC_URL));
}

fn add_to_environments(module: &mut Value, name: &str, value: &str) {
    for environment in module["locals"]["environment"].as_object_mut().into_iter().flat_map(Map::values_mut) {
        environment[name] = value.into();
    }
}

/// How many bytes to allow for the URL for signals, which only Terraform knows.
const PUBLIC_URL_BYTES: usize = 100;
/// How many digits a secret has that signs events.
const KEY_DIGITS: usize = 64;
/// How many bytes to allow for the ARN of a secret, which only Terraform knows.
const SECRET_ARN_BYTES: usize = 128;

/// Checks that the environment variables of a cloud's functions are not too large. Otherwise the platform
/// would refuse them only during the deployment, or when a secret is replaced. Lambda measures their JSON
/// (github.com/github-aws-runners/terraform-aws-github-runner/issues/3594).
pub(crate) fn check_environment(
    described: &Described,
    settings: &Settings,
    cloud: &str,
) -> Result<(), Trouble> {
    let (row, most) = (described.provider.row(), described.provider.limits().environment_bytes);
    let told = |function: &str| {
        let mut told = environment(settings, cloud, function);
        told[KEYS] = "0".repeat(2 * KEY_DIGITS + 1).into();
        told[SECRET] = "0".repeat(SECRET_ARN_BYTES).into();
        if described.lasting_callbacks.is_some() {
            told[PUBLIC_URL] = "0".repeat(PUBLIC_URL_BYTES).into();
        }
        told.to_string().len()
    };
    let functions = described.functions_on(cloud).map(|function| function.function.as_str());
    let callbacks = described.signals_on(cloud).map(|_| CALLBACKS);
    let events = described.events_on(cloud).map(|_| EVENTS);
    let bytes = functions.chain([SWEEPER]).chain(callbacks).chain(events).map(told).max().unwrap_or_default();
    if bytes <= most {
        return Ok(());
    }
    let what = format!(
        "the settings would give the functions on `{cloud}` {bytes} bytes of environment variables, and {} takes {most}",
        row.function_service
    );
    Err(Trouble::new(what).hint(how_to_shrink(settings)))
}

/// Advice about the part of the settings that takes the most of a function's environment.
fn how_to_shrink(settings: &Settings) -> String {
    let of_functions =
        settings.placement().unwrap_or_default().len() + settings.children().map_or(0, str::len);

    if of_functions > settings.all().len() {
        return format!(
            "move options from `[functions.…]` and `[placement]` in {FILE} into the `#[function(…)]` of each function"
        );
    }
    // In a stage, those two options may put a cloud elsewhere.
    if settings.stage().is_some() {
        return format!("give the tables and buckets in {FILE} shorter names");
    }
    format!(
        "leave `provider` and `region` out of {FILE}, as the workflow says them itself, or give tables and buckets \
         shorter names"
    )
}

/// How many bytes of a function's environment the settings take on a cloud, with the secrets of single functions.
pub(crate) fn environment_bytes(
    Part { described, settings }: Part<'_>,
    cloud: &str,
    value_of_secret: impl Fn(&str) -> String,
) -> usize {
    let bytes_of = |function: &str| {
        let mut all = environment(settings, cloud, function);
        for name in settings.secrets_of(cloud, function) {
            all[&name] = value_of_secret(&name).into();
        }
        all.to_string().len()
    };

    let functions = described.functions_on(cloud).map(|function| function.function.as_str()).chain([SWEEPER]);
    let bytes = functions.map(bytes_of).max();
    bytes.unwrap_or_default() + described.lasting_callbacks.as_ref().map_or(0, |_| PUBLIC_URL_BYTES)
}

/// The names of all invoked functions on a cloud, for a policy.
pub(crate) fn names(described: &Described, cloud: &str, naming: Naming) -> Vec<String> {
    let functions = described.functions_on(cloud).map(|function| function.name.as_str());
    [
        named(described, functions.chain([described.sweeper.name.as_str()]).collect(), naming),
        described.other_sweepers.clone(),
    ]
    .concat()
}

/// Like [`names`], with the function for events, which sends itself those that no queue takes.
pub(crate) fn invoked_names(described: &Described, cloud: &str, naming: Naming) -> Vec<String> {
    let mut all = names(described, cloud, naming);
    all.extend(described.events_on(cloud).map(|function| function.name.clone()));
    all
}

/// Like [`names`], with the functions that others call.
pub(crate) fn all_names(described: &Described, cloud: &str, naming: Naming) -> Vec<String> {
    let functions = described.functions_on(cloud).map(|function| function.name.as_str());
    let callbacks = described.callbacks_on(cloud).map(|callbacks| callbacks.name.as_str());
    let mut all = named(
        described,
        functions.chain([described.sweeper.name.as_str()]).chain(callbacks).collect(),
        naming,
    );

    let entrances = Entrance::ALL.iter().filter_map(|entrance| entrance.on(described, cloud));
    all.extend(entrances.map(|function| function.name.clone()));
    all
}

fn named(described: &Described, names: Vec<&str>, naming: Naming) -> Vec<String> {
    match naming {
        Naming::Each => return names.into_iter().map(str::to_owned).collect(),
        Naming::AllVersions => return vec![described.all_versions.clone()],
        Naming::Prefix => {}
    }
    let common = names.iter().copied().reduce(|one, other| {
        let same = one.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
        &one[..same]
    });
    vec![format!("{}*", common.unwrap_or_default())]
}

/// Makes `plan` fail unless a condition of a resource holds. Otherwise `apply` would fail half way.
fn require(resource: &mut Value, condition: &str, message: &str) {
    let mut all = resource["lifecycle"]["precondition"].as_array().cloned().unwrap_or_default();
    all.push(json!({ "condition": format!("${{{condition}}}"), "error_message": message }));
    resource["lifecycle"]["precondition"] = all.into();
}

/// Makes Terraform create a resource again with the function that it configures. The platform deletes the two together, and the
/// function keeps its name when it is replaced. Its id is unknown only then, and not in an update.
fn replace_with(resource: &mut Value, function: &str) {
    resource["lifecycle"]["replace_triggered_by"] = json!([format!("{function}.id")]);
}

/// The name of the image of a function with `image`. Requires that a variable names its repository.
fn require_image(function: &mut Value, Place { region, image_tag, .. }: &Place<'_>) -> String {
    let message = format!(
        "A function with an image needs a repository: set the variable `image_repositories` for {region}."
    );
    require(function, &format!("contains(keys(var.image_repositories), \"{region}\")"), &message);
    format!("${{lookup(var.image_repositories, \"{region}\", \"\")}}:{image_tag}")
}

/// Requires that a variable puts a function with a mount into a VPC.
fn require_vpc(function: &mut Value, variable: &str, region: &str) {
    let message =
        format!("A function with a mount must be in a VPC: set the variable `{variable}` for {region}.");
    require(function, &format!("contains(keys(var.{variable}), \"{region}\")"), &message);
}

/// The name of a role. Roles belong to the account and not to a region, so the name contains the region.
pub(crate) fn role_name(described: &Described, stage: Option<&str>, region: &str) -> String {
    let stage = stage.map(|stage| format!("-{stage}")).unwrap_or_default();
    let end = format!("{stage}-{}-{region}", described.short_deployment());
    let workflow = described.workflow();
    let room = ROLE_NAME_BYTES.saturating_sub(end.len()).min(workflow.len());
    format!("{}{end}", &workflow[..room])
}

#[cfg(test)]
mod tests {
    use jointlambda_providers::deployed::Called;

    use super::*;
    use crate::package::{described::sample, platform::Provider};

    #[test]
    fn the_words_that_are_counted_are_those_that_are_logged() {
        let runtime = include_str!("../../../../../jointlambda-runtime/src/handler/mod.rs");
        assert!(runtime.contains(UNSIGNED));
    }

    #[test]
    fn a_literal_is_no_expression() {
        assert_eq!(literal("a ${b} %{c} $d"), "a $${b} %%{c} $d");
    }

    #[test]
    fn what_functions_are_told_fits_into_their_environment() {
        let described = sample::described(Provider::AWS);
        let check = |host: &str| {
            let text =
                format!("[clouds.US]\ntable = \"tab\"\nbucket = \"b-c\"\nendpoint = \"https://{host}\"\n");
            let settings = Settings::complete(&text, &described, None).unwrap();
            check_environment(&described, &settings, "AWS").map_err(|trouble| trouble.lines())
        };
        assert_eq!(check("example.com"), Ok(()));
        // Names and values alone would fit.
        let refused = check(&"a".repeat(3_550)).unwrap_err();
        assert!(refused.contains("functions on `AWS`") && refused.contains(" takes 4096"), "{refused}");
        assert!(refused.contains("shorter names"), "{refused}");
    }

    #[test]
    fn many_sections_for_functions_are_named_as_the_cause_of_a_large_environment() {
        let names = Vec::from_iter((0..100).map(|at| format!("charge_card_{at}")));
        let called =
            |name: &String| Called { name: name.clone(), path: format!("shop::{name}"), has_retry: true };
        let mut described = sample::described(Provider::AWS);
        described.called.insert("two_seas".to_owned(), names.iter().map(called).collect());

        let text =
            String::from_iter(names.iter().map(|name| format!("[functions.{name}]\ntimeout = '20s'\n")));
        let settings = Settings::complete(&text, &described, None).unwrap();

        let refused = check_environment(&described, &settings, "AWS").unwrap_err().lines();
        assert!(refused.contains("`[functions.…]`") && !refused.contains("shorter names"), "{refused}");
    }

    #[test]
    fn functions_are_named_by_a_prefix_where_the_policy_would_be_too_long() {
        let mut described = sample::described(Provider::AWS);
        let one = described.functions[0].clone();
        let policy = |described: &Described| {
            let names = shortest(1_000, |naming| names(described, "AWS", naming));
            (names.len(), names.join(" ").len())
        };
        let (few, _) = policy(&described);
        assert_eq!(few, 3);
        for index in 0..50 {
            let mut function = one.clone();
            function.function = format!("f{index}");
            function.name = format!("two-seas-0123abcd-f{index}");
            described.functions.push(function);
        }
        assert_eq!(policy(&described), (1, "two-seas-0123abcd-*".len()));
    }

    /// A workflow of so many functions in so many regions, and its settings: all names as long as they may be.
    fn large(
        provider: Provider,
        functions: usize,
        regions: usize,
        alias: Option<&str>,
    ) -> (Described, Settings) {
        let mut described = sample::described(provider);
        let (function, cloud) = (described.functions[0].clone(), described.definition.clouds[0].clone());
        let clouds = (1..=regions).map(|n| {
            let mut cloud = cloud.clone();
            (cloud.name, cloud.region) = (format!("C{n}"), format!("ap-southeast-{n}"));
            cloud.provider = provider;
            cloud
        });
        described.definition.clouds = clouds.collect();
        let names: Vec<_> = described.definition.clouds.iter().map(|cloud| cloud.name.clone()).collect();
        let all = (0..functions).map(|n| {
            let mut function = function.clone();
            function.clouds.clone_from(&names);
            function.function = format!("f{n}");
            function.name = format!("two-seas-0123abcd-{n:0>22}");
            function
        });
        described.functions = all.collect();
        let (table, bucket) = ("t".repeat(251), "b".repeat(60));
        let table = if provider == Provider::AWS { table } else { format!("{}/{table}", "i".repeat(16)) };
        let alias = alias.map(|alias| format!("qualifier = \"{alias}\"\n")).unwrap_or_default();
        let section = |(n, name): (usize, &String)| {
            format!("[clouds.{name}]\ntable = \"{table}\"\nbucket = \"{bucket}-{n}\"\n{alias}")
        };
        let text: String = names.iter().enumerate().map(section).collect();
        let settings = Settings::complete(&text, &described, None).unwrap();
        (described, settings)
    }

    /// The ARNs that an expression in a policy of AWS gives at most.
    fn longest_arns(expression: &str, regions: usize) -> Vec<String> {
        let of_table =
            format!("arn:aws-us-gov:dynamodb:ap-southeast-1:123456789012:table/{}", "t".repeat(255));
        let of_bucket = format!("arn:aws-us-gov:s3:::{}", "b".repeat(63));
        let one = match expression {
            "${var.table_arns}" => of_table,
            "${formatlist(\"%s/index/due\", var.table_arns)}" => of_table + "/index/due",
            "${var.bucket_arns}" => of_bucket,
            "${formatlist(\"%s/*\", var.bucket_arns)}" => of_bucket + "/*",
            "${values(var.kms_key_arns)}" | "${var.environment_key_arn}" => {
                format!("arn:aws-us-gov:kms:ap-southeast-1:123456789012:key/mrk-{}", "0".repeat(32))
            }
            "${var.secret_arn}" => {
                let name = "s".repeat(512);
                return vec![format!(
                    "arn:aws-us-gov:secretsmanager:ap-southeast-1:123456789012:secret:{name}-AbCdEf"
                )];
            }
            known => {
                let known = known.replace("${data.aws_partition.current.partition}", "aws-us-gov");
                let known = known.replace("${data.aws_caller_identity.current.account_id}", "123456789012");
                assert!(!known.contains("${"), "{known}");
                return vec![known];
            }
        };
        vec![one; regions]
    }

    /// The policy in a module, as the provider is given it.
    fn policy(provider: Provider, module: &Value, regions: usize) -> String {
        if provider == Provider::ALIYUN {
            let policy = &module["resource"]["alicloud_ram_policy"]["function"]["policy_document"];
            return policy.as_str().unwrap().to_owned();
        }
        let document = &module["data"]["aws_iam_policy_document"]["function"];
        let on_demand =
            document["dynamic"]["statement"].as_array().unwrap().iter().map(|one| &one["content"][0]);
        let statements = document["statement"].as_array().unwrap().iter().chain(on_demand).map(|one| {
            let resources = match &one["resources"] {
                Value::Array(all) => all.iter().filter_map(Value::as_str).collect(),
                one => vec![one.as_str().unwrap()],
            };
            let resources: Vec<_> = resources.iter().flat_map(|one| longest_arns(one, regions)).collect();
            json!({ "Sid": one["sid"], "Effect": "Allow", "Action": one["actions"], "Resource": resources })
        });
        json!({ "Version": "2012-10-17", "Statement": statements.collect::<Vec<_>>() }).to_string()
    }

    /// The limits are those of an inline policy of a role, and of a custom policy of RAM.
    #[test]
    fn policies_are_as_short_as_the_providers_ask_for() {
        for (provider, alias, limit) in [
            (Provider::AWS, None, 10_240),
            (Provider::AWS, Some("live"), 10_240),
            (Provider::ALIYUN, None, 6_144),
        ] {
            for (regions, functions) in (1..=3).flat_map(|regions| (1..=60).map(move |n| (regions, n))) {
                let (described, settings) = large(provider, functions, regions, alias);
                let place = Place {
                    cloud: "C1",
                    region: "ap-southeast-1",
                    zip: "bootstrap.zip",
                    zip_sha256: &[0; 32],
                    zip_crc64: 0,
                    image_tag: "0123",
                    runtime: "",
                    architecture: "x86_64",
                };
                let module = (writer(provider).unwrap().functions)(&described, &settings, &place);
                let policy = policy(provider, &module, regions);
                let what = format!("{functions} functions in {regions} regions of {provider}");
                assert!(policy.len() <= limit, "{what}: {}", policy.len());
                let names_each = policy.contains(&described.functions[0].name);
                assert!(names_each || functions > 10 || regions > 1, "{what} are named by a prefix");
                assert!(!names_each || functions < 60, "{what} are named one by one");
            }
        }
    }

    #[test]
    fn a_role_has_a_name_that_fits() {
        let mut described = sample::described(Provider::AWS);
        assert_eq!(role_name(&described, None, "us-east-1"), "two-seas-0123abcd-us-east-1");
        assert_eq!(role_name(&described, Some("dev"), "us-east-1"), "two-seas-dev-0123abcd-us-east-1");
        described.definition.name = "x".repeat(80);
        assert_eq!(role_name(&described, Some("dev"), "us-east-1").len(), ROLE_NAME_BYTES);
    }
}
