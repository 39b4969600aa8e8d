//! The functions of one deployment in one region, with everything that belongs to them: a role, logs, the
//! handling of failed events, the schedule of the sweeper, and the resources for waits.
//!
//! A failed event goes to the sweeper. Failed events of the sweeper go nowhere, and nothing is lost: a run
//! stays in the run index until it ends, and the next sweep finds it. The sweeper's log has the reason.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use jointlambda_providers::{
    Provider,
    deployed::{CALLBACKS, HTTP, KEYS, LOG_GROUPS, SECRET},
};
use jointlambda_settings::FunctionSection;
use serde_json::{Map, Value, json};

use super::{alarms, encryption, policy, waits};
use crate::{
    package::{
        described::{Described, OwnFunction},
        settings::Settings,
    },
    render::terraform::{
        Naming, Place, entrance, environment, literal, replace_with, require_image, require_vpc, role_name,
        root::of_stores, secrets,
    },
    render::zip::ENTRY,
};

/// How often an event is delivered again after a failure, and how old it may get.
const REDELIVERIES: u32 = Provider::AWS.limits().redeliveries;
const EVENT_AGE_S: u32 = Provider::AWS.limits().event_age_s;
/// The size of `/tmp` that costs nothing more, in MB.
const DISK_MB: u32 = 512;
/// The first version of Terraform's provider that knows both permissions that a public URL needs since October 2025.
const WITH_URLS: &str = ">= 6.29.0";
/// How often the sweeper runs.
const SWEEP: &str = "rate(1 minute)";

/// The arguments that the root passes to the module, besides its own variables.
pub(crate) fn arguments<'a>(stores: impl Iterator<Item = &'a str> + Clone) -> Value {
    json!({
        // The root fills this in, because it knows the keys.
        encryption::VARIABLE: null,
        "table_arns": of_stores(stores.clone(), "table_arn"),
        "bucket_arns": of_stores(stores, "bucket_arn"),
    })
}

/// The module.
pub(crate) fn module(described: &Described, settings: &Settings, place: &Place<'_>) -> Value {
    let mut functions =
        Functions { alias: settings.cloud(place.cloud).qualifier.as_deref(), ..Functions::default() };
    let sweeper_arn = functions.arn("sweeper");
    for function in described.functions_on(place.cloud) {
        functions.add(
            described,
            settings,
            place,
            &Deployed {
                label: &function.function,
                name: &function.name,
                memory_mb: function.memory_mb,
                timeout_s: function.timeout_s,
                on_failure: Some(&sweeper_arn),
            },
        );
        add_files(
            &mut functions.functions[&function.function],
            &settings.file_system(place.cloud, function),
            place,
        );
        if function.image {
            use_image(&mut functions.functions[&function.function], place);
        }
    }
    functions.add(described, settings, place, &Deployed::own("sweeper", &described.sweeper));
    let stage = settings.cloud(place.cloud).stage.as_deref();
    let name = role_name(described, stage, place.region);
    let mut permission = json!({
        "statement_id": "schedule",
        "action": "lambda:InvokeFunction",
        "function_name": "${aws_lambda_function.sweeper.function_name}",
        "principal": "events.amazonaws.com",
        "source_arn": "${aws_cloudwatch_event_rule.sweep.arn}",
        "depends_on": [configured("sweeper")],
    });
    if functions.alias.is_some() {
        permission["qualifier"] = "${aws_lambda_alias.sweeper.name}".into();
    }

    let images = Vec::from_iter(described.functions_on(place.cloud).filter(|function| function.image));
    let mut module = json!({
        "//": crate::render::terraform::note(),
        "terraform": { "required_providers": { "aws": { "source": super::ROOT.source } } },
        "variable": {
            "alarm_arns": { "type": "list(string)", "description": "The targets of alarms." },
            "most_invocations": { "type": "number", "description": "More of a function in 5 minutes are an alarm." },
            "table_arns": { "type": "list(string)", "description": "The workflow's tables, of all regions." },
            "bucket_arns": { "type": "list(string)", "description": "The workflow's buckets, of all regions." },
            "environment": {
                "type": "map(string)", "description": "More environment variables.", "sensitive": true,
            },
            encryption::VARIABLE: { "type": "string", "description": "The key for the environment variables." },
            "image_repositories": { "type": "map(string)", "description": "Where the images are, by region." },
            "keys": { "type": "string", "description": "What events are signed with.", "sensitive": true },
            "log_retention_days": { "type": "number", "description": "How many days logs are kept." },
            "policy_arns": { "type": "list(string)", "description": "What the functions' own code needs." },
            "kms_key_arns": { "type": "map(string)", "description": "Keys for all that is stored, by region." },
            "permissions_boundary": { "type": "string", "description": "The permissions boundary of the role." },
            "reserved_concurrency": {
                "type": "map(number)", "description": "How many instances functions may have at once.",
            },
            "role_path": { "type": "string", "description": "The path of the role." },
            "secret_arn": { "type": "string", "description": "The secret with more environment variables." },
            "security_group_ids": { "type": "map(list(string))", "description": "Those of a VPC, by region." },
            "subnet_ids": { "type": "map(list(string))", "description": "Those of a VPC, by region." },
            "tracing": { "type": "string", "description": "What AWS X-Ray sees." },
            "url_authorization": { "type": "string", "description": "Who may call public URLs." },
            "without_recursion_config": { "type": "list(string)", "description": "The regions without that API." },
        },
        "locals": { "environment": functions.environment },
        "resource": {
            "aws_cloudwatch_log_group": functions.logs,
            "aws_cloudwatch_metric_alarm": alarms::all(&functions.names, &images),
            "aws_lambda_function": functions.functions,
            "aws_lambda_function_event_invoke_config": functions.events,
            "aws_lambda_function_recursion_config": functions.recursion,
            "aws_cloudwatch_event_rule": {
                "sweep": { "name": described.sweeper.name, "schedule_expression": SWEEP },
            },
            "aws_cloudwatch_event_target": {
                "sweep": {
                    "rule": "${aws_cloudwatch_event_rule.sweep.name}",
                    "arn": sweeper_arn,
                },
            },
            "aws_lambda_permission": { "sweep": permission },
        },
        "output": {
            "command_policy": { "value": "${data.aws_iam_policy_document.command.json}" },
            "functions": { "value": functions.names },
            "policy": { "value": "${data.aws_iam_policy_document.function.json}" },
        },
    });

    let on_demand = policy::statements_on_demand((!images.is_empty()).then_some(place.region));
    add_role(&mut module, &name, policy::statements(described, settings, place.region), on_demand);
    module["data"]["aws_iam_policy_document"]["command"] = json!({
        "source_policy_documents": ["${data.aws_iam_policy_document.function.json}"],
        "statement": policy::statements_of_command(described, settings),
    });

    if functions.alias.is_some() {
        module["resource"]["aws_lambda_alias"] = functions.aliases.into();
    }
    alarms::add_of_logs(
        &mut module["resource"],
        &functions.names,
        &described.sweeper.name,
        settings.quorum().is_some(),
    );
    if described.delays_events_on(place.cloud) {
        waits::add_queue(&mut module, &described.sweeper, &sweeper_arn);
    }
    module
}

/// Adds the role of a module's functions, with these statements and the user's own policies.
fn add_role(module: &mut Value, name: &str, statements: Vec<Value>, on_demand: Vec<Value>) {
    module["data"] = json!({
        "aws_caller_identity": { "current": {} },
        "aws_partition": { "current": {} },
        "aws_iam_policy_document": {
            "assume": {
                "statement": [{
                    "actions": ["sts:AssumeRole"],
                    "principals": [{ "type": "Service", "identifiers": ["lambda.amazonaws.com"] }],
                }],
            },
            "function": { "statement": statements, "dynamic": { "statement": on_demand } },
        },
    });

    let resources = &mut module["resource"];
    resources["aws_iam_role"]["function"] = json!({
        "name": name,
        "path": "${var.role_path}",
        "permissions_boundary": "${var.permissions_boundary}",
        "assume_role_policy": "${data.aws_iam_policy_document.assume.json}",
    });
    resources["aws_iam_role_policy"]["function"] = json!({
        "name": "jointlambda",
        "role": "${aws_iam_role.function.id}",
        "policy": "${data.aws_iam_policy_document.function.json}",
    });
    resources["aws_iam_role_policy_attachment"]["own"] = json!({
        "for_each": "${toset(var.policy_arns)}",
        "role": "${aws_iam_role.function.name}",
        "policy_arn": "${each.value}",
    });
    module["output"]["role"]["value"] = "${aws_iam_role.function.arn}".into();
}

/// Gives one more policy to that role.
pub(crate) fn attach(module: &mut Value, label: &str, policy: &str) {
    module["resource"]["aws_iam_role_policy"][label] = json!({
        "name": format!("jointlambda-{label}"),
        "role": "${aws_iam_role.function.id}",
        "policy": literal(policy),
    });
}

/// Gives the function with this `label` a URL, after the resource `previous`. Returns the expression for the URL.
fn add_url(module: &mut Value, label: &str, name: &str, previous: &str) -> Value {
    let function = format!("${{aws_lambda_function.{label}.function_name}}");
    module["terraform"]["required_providers"]["aws"]["version"] = WITH_URLS.into();

    let resources = &mut module["resource"];
    resources["aws_lambda_function_url"][name] = json!({
        "function_name": function,
        "authorization_type": "${var.url_authorization}",
        "depends_on": [previous],
    });

    // The provider grants everyone these two permissions only when it creates a URL, and not when a URL becomes public later
    // (github.com/hashicorp/terraform-provider-aws/issues/28817).
    let public = |statement: &str, action: &str, previous: String| {
        json!({
            "count": "${var.url_authorization == \"NONE\" ? 1 : 0}",
            "statement_id": statement,
            "action": action,
            "function_name": function,
            "principal": "*",
            "depends_on": [previous],
        })
    };
    let permissions = &mut resources["aws_lambda_permission"];
    permissions["url"] =
        public("public-url", "lambda:InvokeFunctionUrl", format!("aws_lambda_function_url.{name}"));
    permissions["url"]["function_url_auth_type"] = "NONE".into();
    permissions["through-url"] =
        public("through-public-url", "lambda:InvokeFunction", "aws_lambda_permission.url".into());
    permissions["through-url"]["invoked_via_function_url"] = true.into();

    format!("${{aws_lambda_function_url.{name}.function_url}}").into()
}

/// The resources of the HTTP API.
pub(crate) fn http(
    described: &Described,
    settings: &Settings,
    place: &Place<'_>,
    own: &OwnFunction,
) -> Value {
    let mut module = entrance(described, settings, place, &Deployed::own(HTTP, own));
    module["output"]["url"]["value"] =
        add_url(&mut module, HTTP, "http", &format!("aws_lambda_function.{HTTP}"));
    module
}

/// The resources of the function that accepts signals.
pub(crate) fn signals(
    described: &Described,
    settings: &Settings,
    place: &Place<'_>,
    own: &OwnFunction,
) -> Value {
    let mut module = entrance(described, settings, place, &Deployed::own(CALLBACKS, own));
    let function = format!("aws_lambda_function.{CALLBACKS}");
    module["output"]["url"]["value"] = add_url(&mut module, CALLBACKS, "callbacks", &function);
    module
}

/// The module of an entrance, without what leads to it.
pub(super) fn entrance(
    described: &Described,
    settings: &Settings,
    place: &Place<'_>,
    of: &Deployed<'_>,
) -> Value {
    let mut parts = Functions::default();
    parts.add(described, settings, place, of);

    let mut module = json!({
        "terraform": { "required_providers": { "aws": { "source": super::ROOT.source } } },
        "locals": { "environment": parts.environment },
        "resource": {
            "aws_cloudwatch_log_group": parts.logs,
            "aws_cloudwatch_metric_alarm": alarms::all(&parts.names, &[]),
            "aws_lambda_function": parts.functions,
        },
    });

    let statements = policy::statements_naming(described, settings, place.region, Naming::AllVersions);
    add_role(
        &mut module,
        &entrance::role_name(of.name, place.region),
        statements,
        policy::statements_on_demand(None),
    );

    if of.on_failure.is_some() {
        module["resource"]["aws_lambda_function_event_invoke_config"] = parts.events.into();
        module["resource"]["aws_lambda_function_recursion_config"] = parts.recursion.into();
    }
    module
}

/// The provider refuses the arguments of a zip beside those of an image.
fn use_image(function: &mut Value, place: &Place<'_>) {
    let of_zip = ["filename", "handler", "runtime", "source_code_hash"];
    function.as_object_mut().expect("it is a resource").retain(|key, _| !of_zip.contains(&key.as_str()));
    function["package_type"] = "Image".into();
    function["image_uri"] = require_image(function, place).into();
}

fn add_files(
    function: &mut Value,
    FunctionSection { layers, disk, mounts, .. }: &FunctionSection,
    place: &Place<'_>,
) {
    if !layers.is_empty() {
        function["layers"] = layers.iter().map(|arn| literal(arn)).collect();
    }
    // Without this block, the provider would keep an earlier size.
    function["ephemeral_storage"] = json!([{ "size": disk.unwrap_or(DISK_MB) }]);
    for (folder, arn) in mounts {
        function["file_system_config"] =
            json!([{ "arn": literal(arn), "local_mount_path": literal(folder) }]);
        require_vpc(function, "subnet_ids", place.region);
    }
}

/// The last resource that configures every function. Further changes of a function must wait for it.
///
/// Lambda refuses concurrent changes of one function with status 409, and Terraform's provider does not repeat all of
/// them (github.com/anomalyco/sst/issues/6923). So the resources of a function form a chain.
pub(super) fn configured(label: &str) -> String {
    format!("aws_lambda_function_event_invoke_config.{label}")
}

/// The parts of the module that exist once for each function, by the function's label.
#[derive(Default)]
struct Functions<'a> {
    /// The alias that the functions are invoked by, if there is one. It points to the latest deployment.
    /// Things that need an alias, such as provisioned concurrency, belong in files of the user's own.
    alias: Option<&'a str>,
    aliases: Map<String, Value>,
    environment: Map<String, Value>,
    logs: Map<String, Value>,
    functions: Map<String, Value>,
    events: Map<String, Value>,
    recursion: Map<String, Value>,
    names: Map<String, Value>,
}

/// A function as it is deployed.
pub(super) struct Deployed<'a> {
    /// Its name in the module, and in its environment.
    label: &'a str,
    name: &'a str,
    memory_mb: u32,
    timeout_s: u64,
    /// The destination of failed events.
    on_failure: Option<&'a str>,
}

impl<'a> Deployed<'a> {
    /// A function of jointlambda itself. Its failed events go nowhere.
    pub(super) fn own(
        label: &'a str,
        &OwnFunction { ref name, memory_mb, timeout_s }: &'a OwnFunction,
    ) -> Self {
        Deployed { label, name, memory_mb, timeout_s, on_failure: None }
    }

    pub(super) fn failing_to(self, destination: &'a str) -> Self {
        Deployed { on_failure: Some(destination), ..self }
    }
}

impl Functions<'_> {
    /// The ARN to invoke a function by.
    fn arn(&self, label: &str) -> String {
        let kind = if self.alias.is_some() { "alias" } else { "function" };
        format!("${{aws_lambda_{kind}.{label}.arn}}")
    }

    fn add(&mut self, described: &Described, settings: &Settings, place: &Place<'_>, of: &Deployed<'_>) {
        let label = of.label;
        let put = |map: &mut Map<String, Value>, value: Value| map.insert(label.to_owned(), value);
        let of_region = |variable: &str, unless: &str| {
            format!("${{try(var.{variable}[\"{}\"], {unless})}}", place.region)
        };
        let mut told = environment(settings, place.cloud, label);
        told[KEYS] = "${var.keys}".into();
        told[SECRET] = "${var.secret_arn}".into();
        put(&mut self.environment, told);
        put(&mut self.names, of.name.into());
        put(
            &mut self.logs,
            json!({
                "name": format!("{LOG_GROUPS}{}", of.name),
                "retention_in_days": "${var.log_retention_days}",
                "kms_key_id": of_region("kms_key_arns", "null"),
            }),
        );
        let mut function = json!({
            "function_name": of.name,
            "description": format!("{label} of {} {}", described.workflow(), described.short_deployment()),
            "role": "${aws_iam_role.function.arn}",
            "package_type": "Zip",
            "filename": format!("${{path.module}}/{}", place.zip),
            "source_code_hash": STANDARD.encode(place.zip_sha256),
            "runtime": place.runtime,
            "handler": ENTRY,
            "architectures": [place.architecture],
            "memory_size": of.memory_mb,
            "timeout": of.timeout_s,
            "kms_key_arn": format!("${{var.{}}}", encryption::VARIABLE),
            // -1 sets no limit except the account's.
            "reserved_concurrent_executions": format!("${{lookup(var.reserved_concurrency, \"{label}\", -1)}}"),
            "tracing_config": [{ "mode": "${var.tracing}" }],
            // Without subnets and security groups, the function is in no VPC.
            "vpc_config": [{
                "subnet_ids": of_region("subnet_ids", "[]"),
                "security_group_ids": of_region("security_group_ids", "[]"),
            }],
            "environment": [{
                "variables": secrets::variables_of(settings, place, label),
            }],
            "depends_on": [
                "aws_iam_role_policy.function",
                // Lambda needs these permissions to remove its resources from a VPC, so they must be
                // destroyed last.
                "aws_iam_role_policy_attachment.own",
                format!("aws_cloudwatch_log_group.{label}"),
            ],
        });
        // A workflow may have loops on purpose, and bounds them. Lambda would stop a function that occurs
        // about 16 times in one chain of invocations.
        let mut recursion = json!({
            "count": format!("${{contains(var.without_recursion_config, \"{}\") ? 0 : 1}}", place.region),
            "function_name": format!("${{aws_lambda_function.{label}.function_name}}"),
            "recursive_loop": "Allow",
        });
        // Callers invoke the alias, so the handling of failed events is set for the alias too.
        let mut events = json!({
            "function_name": format!("${{aws_lambda_function.{label}.function_name}}"),
            "maximum_retry_attempts": REDELIVERIES,
            "maximum_event_age_in_seconds": EVENT_AGE_S,
            "depends_on": [format!("aws_lambda_function_recursion_config.{label}")],
        });
        if let Some(destination) = of.on_failure {
            events["destination_config"] = json!([{ "on_failure": [{ "destination": destination }] }]);
        }

        // Lambda replaces a function that gains or loses its image.
        let resource = format!("aws_lambda_function.{label}");
        replace_with(&mut recursion, &resource);
        replace_with(&mut events, &resource);

        if let Some(alias) = self.alias {
            function["publish"] = true.into();
            recursion["depends_on"] = json!([format!("aws_lambda_alias.{label}")]);
            events["qualifier"] = format!("${{aws_lambda_alias.{label}.name}}").into();

            let mut alias = json!({
                "name": alias,
                "function_name": format!("${{{resource}.function_name}}"),
                "function_version": format!("${{{resource}.version}}"),
            });
            replace_with(&mut alias, &resource);
            put(&mut self.aliases, alias);
        }
        put(&mut self.functions, function);
        put(&mut self.recursion, recursion);
        put(&mut self.events, events);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::{described::sample, platform::Provider};

    fn module_of(described: &Described) -> Value {
        module_with(described, None)
    }

    fn module_with(described: &Described, text: Option<&str>) -> Value {
        let settings = Settings::complete(text.unwrap_or_default(), described, None).unwrap();
        let described = &described.clone().placed(&settings);
        let place = Place {
            cloud: "AWS",
            region: "ap-northeast-1",
            zip: "bootstrap.zip",
            zip_sha256: &[0; 32],
            zip_crc64: 0,
            image_tag: "0123",
            runtime: "provided.al2023",
            architecture: "x86_64",
        };
        module(described, &settings, &place)
    }

    #[test]
    fn failed_events_go_to_the_sweeper_and_its_own_nowhere() {
        let module = module_of(&sample::described(Provider::AWS));
        let config = &module["resource"]["aws_lambda_function_event_invoke_config"];
        let destination = &config["cut"]["destination_config"][0]["on_failure"][0]["destination"];
        assert_eq!(destination, "${aws_lambda_function.sweeper.arn}");
        assert!(config["sweeper"].get("destination_config").is_none());
        assert_eq!(config["sweeper"]["maximum_retry_attempts"], 2);
    }

    #[test]
    fn a_function_is_told_where_it_is_and_where_the_others_are() {
        let module = module_of(&sample::described(Provider::AWS));
        let environment = &module["locals"]["environment"]["cut"];
        assert_eq!(environment["JOINTLAMBDA_FUNCTION"], "cut");
        assert_eq!(environment["JOINTLAMBDA_CLOUD"], "AWS");
        assert_eq!(environment["JOINTLAMBDA_TABLE"], "two-seas");
        let others = environment["JOINTLAMBDA_CLOUDS"].as_str().unwrap();
        let others: Value = serde_json::from_str(others).unwrap();
        assert_eq!(others["US"]["region"], "us-east-1");
        assert_eq!(others["ALI"]["provider"], "aliyun");
        assert!(others.get("AWS").is_none());
    }

    #[test]
    fn traces_and_keys_are_allowed_only_where_they_are_asked_for() {
        let module = module_of(&sample::described(Provider::AWS));
        let document = &module["data"]["aws_iam_policy_document"]["function"];
        let always = document["statement"].to_string();
        assert!(!always.contains("xray:") && !always.contains("kms:GenerateDataKey"), "{always}");
        let on_demand = document["dynamic"]["statement"].as_array().unwrap();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let conditions: Vec<_> =
            on_demand.iter().map(|one| [text(&one["content"][0]["sid"]), text(&one["for_each"])]).collect();
        let expected = [
            ["Traces", "${var.tracing == \"Active\" ? [1] : []}"],
            ["Keys", "${length(var.kms_key_arns) > 0 ? [1] : []}"],
            ["Secret", "${var.secret_arn != \"\" ? [1] : []}"],
        ];
        assert_eq!(conditions, expected);
    }

    const LIVE: &str = "[clouds.AWS]\nprovider = \"aws\"\nregion = \"ap-northeast-1\"\ntable = \"tab\"\nbucket = \"b-c\"\nqualifier = \"live\"\n";

    #[test]
    fn an_alias_is_what_is_invoked_everywhere() {
        let module = module_with(&sample::described(Provider::AWS), Some(LIVE));
        let resource = &module["resource"];
        assert_eq!(resource["aws_lambda_alias"]["cut"]["name"], "live");
        assert_eq!(resource["aws_lambda_function"]["cut"]["publish"], true);
        let config = &resource["aws_lambda_function_event_invoke_config"];
        assert_eq!(config["cut"]["qualifier"], "${aws_lambda_alias.cut.name}");
        let failed = &config["cut"]["destination_config"][0]["on_failure"][0]["destination"];
        let sweeper = "${aws_lambda_alias.sweeper.arn}";
        assert_eq!(failed, sweeper);
        assert_eq!(resource["aws_cloudwatch_event_target"]["sweep"]["arn"], sweeper);
        assert_eq!(
            resource["aws_lambda_permission"]["sweep"]["qualifier"],
            "${aws_lambda_alias.sweeper.name}"
        );
        assert_eq!(module["locals"]["environment"]["cut"]["JOINTLAMBDA_QUALIFIER"], "live");
        let statements = &module["data"]["aws_iam_policy_document"]["function"]["statement"];
        let functions = statements.as_array().unwrap().iter().find(|one| one["sid"] == "Functions").unwrap();
        let ends_in = |at: usize, end: &str| functions["resources"][at].as_str().unwrap().ends_with(end);
        assert!(ends_in(0, ":function:two-seas-0123abcd-cut:live"), "{functions}");
        assert!(ends_in(3, ":function:two-seas-0123abcd-cut"), "{functions}");
        assert!(ends_in(6, ":function:two-seas-0123abcd-join"), "another region has none: {functions}");
        assert!(module_of(&sample::described(Provider::AWS))["resource"].get("aws_lambda_alias").is_none());
    }

    #[test]
    fn what_is_placed_on_a_cloud_that_is_this_one_is_here() {
        let mut described = sample::described(Provider::AWS);
        described.functions[0].clouds = vec!["ALI".into()];
        let module = module_with(&described, Some("[clouds.ALI]\nsame_as = \"AWS\"\n"));
        assert!(module["resource"]["aws_lambda_function"].get("cut").is_some());
        let environment = &module["locals"]["environment"]["cut"];
        assert_eq!(environment["JOINTLAMBDA_CLOUD"], "AWS");
        let others: Value =
            serde_json::from_str(environment["JOINTLAMBDA_CLOUDS"].as_str().unwrap()).unwrap();
        assert_eq!(others["ALI"], json!({ "same_as": "AWS" }));
    }

    #[test]
    fn a_policy_names_the_functions_of_every_region_and_nothing_else() {
        let described = sample::described(Provider::AWS);
        let settings = Settings::complete("", &described, None).unwrap();
        let invoked: Vec<_> = policy::statements(&described, &settings, "us-east-1")
            .into_iter()
            .find(|statement| statement["sid"] == "Functions")
            .map(|statement| statement["resources"].as_array().unwrap().clone())
            .unwrap();
        let ends: Vec<_> =
            invoked.iter().map(|arn| arn.as_str().unwrap().split_once(":lambda:").unwrap().1).collect();
        let expected = [
            "ap-northeast-1:${data.aws_caller_identity.current.account_id}:function:two-seas-0123abcd-cut",
            "ap-northeast-1:${data.aws_caller_identity.current.account_id}:function:two-seas-0123abcd-join",
            "ap-northeast-1:${data.aws_caller_identity.current.account_id}:function:two-seas-0123abcd-sweeper",
            "us-east-1:${data.aws_caller_identity.current.account_id}:function:two-seas-0123abcd-join",
            "us-east-1:${data.aws_caller_identity.current.account_id}:function:two-seas-0123abcd-sweeper",
        ];
        assert_eq!(ends, expected);
    }
}
