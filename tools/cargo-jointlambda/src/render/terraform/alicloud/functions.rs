//! The functions of one deployment in one region, with everything that belongs to them: a role, the handling
//! of failed events, and the schedule of the sweeper.

use jointlambda_providers::deployed::{KEYS, SECRET};
use serde_json::{Map, Value, json};

use super::{
    AT_ONCE, CALLBACKS, COMMAND, DISK_MB, EVENT_AGE_S, HANDLER, HTTP, OwnFunction, PORT, QUALIFIER,
    REDELIVERIES, SWEEPER, VPCS, ZIP_PREFIX, address, alarms, cpu, deployed, has_destination,
    policy::{command_policy, policy, policy_naming},
    timer,
};
use crate::{
    package::{
        described::{Described, Function},
        settings::Settings,
    },
    render::terraform::{
        Naming, Place, entrance, environment, literal, replace_with, require, require_image, require_vpc,
        role_name, secrets,
    },
};

/// How many requests one instance of an entrance takes. They mostly wait, and an account has only 300 instances.
/// Two copies of as many of the largest bodies take half of its memory.
const REQUESTS_AT_ONCE: u32 = 16;
/// A policy has at most five versions, and without this its fifth change fails. Source: the page `ram_policy` of
/// Terraform's provider.
pub(crate) const ROTATE: &str = "DeleteOldestNonDefaultVersionWhenLimitExceeded";

/// The arguments that the root passes to the module, besides its own variables.
pub(crate) fn arguments(store: &str) -> Value {
    let of_store = |output: &str| format!("${{module.{store}.{output}}}");
    json!({
        "bucket": of_store("bucket"),
        "log_project": of_store("log_project"),
        "log_store": of_store("log_store"),
    })
}

/// The module.
pub(crate) fn module(described: &Described, settings: &Settings, place: &Place<'_>) -> Value {
    let (mut environments, mut functions) = (Map::new(), Map::new());
    let (mut events, mut names, mut concurrency) = (Map::new(), Map::new(), Map::new());
    for function in deployed(described, settings, place.cloud) {
        let label = function.function.clone();
        let mut told = environment(settings, place.cloud, &label);
        told[KEYS] = "${var.keys}".into();
        told[SECRET] = "${var.secret_arn}".into();
        if label == SWEEPER {
            told[AT_ONCE] = "${tostring(var.instance_concurrency)}".into();
        }
        environments.insert(label.clone(), told);
        names.insert(label.clone(), function.name.as_str().into());
        events.insert(label.clone(), event_config(&label));
        concurrency.insert(label.clone(), reserved(&label));
        functions.insert(label, resource(described, settings, place, &function));
    }
    let stage = settings.cloud(place.cloud).stage.as_deref();
    let role = role_name(described, stage, place.region);
    let containers =
        described.functions_on(place.cloud).filter(|function| function.image || function.gpu_gb > 0);

    let mut module = json!({
        "//": crate::render::terraform::note(),
        "terraform": { "required_providers": { "alicloud": { "source": super::ROOT.source } } },
        "variable": {
            "alarm_contact_groups": { "type": "list(string)", "description": "The contact groups that alarms notify." },
            "bucket": { "type": "string", "description": "The bucket that has the zip." },
            "tags": { "type": "map(string)", "description": "Tags of all that can have them." },
            "environment": {
                "type": "map(string)", "description": "More environment variables.", "sensitive": true,
            },
            "gpu_image": { "type": "string", "description": "The image of functions with a GPU." },
            // The registry must be in the function's account and region. Source of that, and of the supported editions: the manual
            // (github.com/aliyun-fc/fc-docs), pages 01/06 and 04/022.
            "image_repositories": { "type": "map(string)", "description": "Where the images are, by region." },
            "keys": { "type": "string", "description": "What events are signed with.", "sensitive": true },
            "instance_concurrency": {
                "type": "number", "description": "How many events an instance takes at once.",
            },
            "most_invocations": { "type": "number", "description": "More of a function in 5 minutes are an alarm." },
            "log_project": { "type": "string", "description": "Where logs go." },
            "log_store": { "type": "string", "description": "The part of the project that logs go to." },
            "policies": { "type": "list(string)", "description": "What the functions' own code needs." },
            "reserved_concurrency": {
                "type": "map(number)", "description": "How much concurrency functions have for themselves.",
            },
            "secret_arn": { "type": "string", "description": "The secret with more environment variables." },
            "secret_key_arn": { "type": "string", "description": "The key that it is encrypted with." },
            "vpcs": { "type": VPCS, "description": "What functions reach beside the internet, by region." },
        },
        "locals": { "environment": environments },
        "resource": {
            "alicloud_oss_bucket_object": { "program": zip_object(described.short_deployment(), place) },
            "alicloud_cms_alarm": alarms::all(&names, containers, place.region),
            "alicloud_fcv3_function": functions,
            "alicloud_fcv3_async_invoke_config": events,
            "alicloud_fcv3_concurrency_config": concurrency,
            "alicloud_fcv3_trigger": {
                "sweep": {
                    "function_name": "${alicloud_fcv3_function.sweeper.function_name}",
                    "qualifier": QUALIFIER,
                    "trigger_name": "sweep",
                    "trigger_type": "timer",
                    "trigger_config": timer().to_string(),
                    "depends_on": configured(SWEEPER),
                },
            },
        },
        "output": {
            "command_policy": { "value": command_policy(described, settings).to_string() },
            "functions": { "value": names },
            "policy": { "value": "${alicloud_ram_policy.function.policy_document}" },
        },
    });
    add_role(&mut module, &role, &policy(described, settings));
    module
}

/// Adds the role of a module's functions, with this policy and the user's own.
fn add_role(module: &mut Value, name: &str, policy: &Value) {
    let resources = &mut module["resource"];
    resources["alicloud_ram_role"]["function"] = json!({
        "role_name": name,
        "assume_role_policy_document": trust("fc.aliyuncs.com").to_string(),
        "tags": "${var.tags}",
    });
    resources["alicloud_ram_policy"] = json!({
        "function": {
            "policy_name": name,
            "policy_document": policy.to_string(),
            "rotate_strategy": ROTATE,
            "tags": "${var.tags}",
        },
        "secret": on_demand(name, "secret_arn", "kms:GetSecretValue"),
        "secret_key": on_demand(name, "secret_key_arn", "kms:Decrypt"),
    });
    resources["alicloud_ram_role_policy_attachment"] = json!({
        "function": {
            "role_name": "${alicloud_ram_role.function.role_name}",
            "policy_name": "${alicloud_ram_policy.function.policy_name}",
            "policy_type": "Custom",
        },
        "own": {
            "for_each": "${toset(var.policies)}",
            "role_name": "${alicloud_ram_role.function.role_name}",
            "policy_name": "${each.value}",
            "policy_type": "Custom",
        },
        "secret": attached("secret", "secret_arn"),
        "secret_key": attached("secret_key", "secret_key_arn"),
    });
    module["output"]["role"]["value"] = "${alicloud_ram_role.function.arn}".into();
}

/// Gives one more policy to that role.
pub(crate) fn attach(module: &mut Value, label: &str, policy: &str) {
    let name = format!("${{alicloud_ram_role.function.role_name}}-{label}");
    add_policy(&mut module["resource"], label, "function", &name, &literal(policy));
}

/// Adds a policy, and attaches it to the role with the label `role`.
pub(super) fn add_policy(resources: &mut Value, label: &str, role: &str, name: &str, document: &str) {
    resources["alicloud_ram_policy"][label] = json!({ "policy_name": name, "policy_document": document, "rotate_strategy": ROTATE, "tags": "${var.tags}" });

    resources["alicloud_ram_role_policy_attachment"][label] = json!({
        "role_name": format!("${{alicloud_ram_role.{role}.role_name}}"),
        "policy_name": format!("${{alicloud_ram_policy.{label}.policy_name}}"),
        "policy_type": "Custom",
    });
}

/// Gives the function with this `label` an HTTP trigger. Returns the expression for its URL.
fn add_url(module: &mut Value, label: &str, name: &str, config: &Value) -> Value {
    module["resource"]["alicloud_fcv3_trigger"][name] = json!({
        "function_name": format!("${{alicloud_fcv3_function.{label}.function_name}}"),
        "qualifier": QUALIFIER,
        "trigger_name": name,
        "trigger_type": "http",
        "trigger_config": config.to_string(),
        "depends_on": configured(label),
    });
    format!("${{alicloud_fcv3_trigger.{name}.http_trigger[0].url_internet}}").into()
}

/// The resources of the HTTP API.
pub(crate) fn http(
    described: &Described,
    settings: &Settings,
    place: &Place<'_>,
    own: &OwnFunction,
) -> Value {
    let mut trigger = address();
    // The trigger refuses other methods, also a browser's preflight (github.com/different-ai-studio/teamclu/pull/976).
    trigger["methods"] = json!(["GET", "HEAD", "OPTIONS", "POST", "PUT"]);

    let mut module = entrance(described, settings, place, &super::own(HTTP, own, place.cloud));
    module["output"]["url"]["value"] = add_url(&mut module, HTTP, "http", &trigger);
    module
}

/// The resources of the function that accepts signals.
pub(crate) fn signals(
    described: &Described,
    settings: &Settings,
    place: &Place<'_>,
    own: &OwnFunction,
) -> Value {
    let mut module = entrance(described, settings, place, &super::own(CALLBACKS, own, place.cloud));
    module["output"]["url"]["value"] = add_url(&mut module, CALLBACKS, "callbacks", &address());
    module
}

/// The module of an entrance, without what leads to it.
pub(super) fn entrance(
    described: &Described,
    settings: &Settings,
    place: &Place<'_>,
    own: &Function,
) -> Value {
    let label = own.function.as_str();
    let mut told = environment(settings, place.cloud, label);
    told[KEYS] = "${var.keys}".into();
    told[SECRET] = "${var.secret_arn}".into();

    let mut function = resource(described, settings, place, own);
    function["instance_concurrency"] = REQUESTS_AT_ONCE.into();

    let names = Map::from_iter([(label.to_owned(), own.name.as_str().into())]);
    let mut module = json!({
        "terraform": { "required_providers": { "alicloud": { "source": super::ROOT.source } } },
        "locals": { "environment": { label: told } },
        "resource": {
            "alicloud_oss_bucket_object": { "program": zip_object(&own.name, place) },
            "alicloud_cms_alarm": alarms::all(&names, [], place.region),
            "alicloud_fcv3_function": { label: function },
            "alicloud_fcv3_async_invoke_config": { label: event_config(label) },
            "alicloud_fcv3_concurrency_config": { label: reserved(label) },
        },
    });

    let policy = policy_naming(described, settings, Naming::AllVersions);
    add_role(&mut module, &entrance::role_name(&own.name, place.region), &policy);
    module
}

/// Terraform passes at most 4 MB to its provider, which is less than a binary may have. So the zip goes through the bucket. Each
/// module has its own object, which is named after its `owner`, and is removed with the module.
fn zip_object(owner: &str, place: &Place<'_>) -> Value {
    json!({
        "bucket": "${var.bucket}",
        "key": format!("{ZIP_PREFIX}{owner}-{}.zip", hex::encode(place.zip_sha256)),
        "source": format!("${{path.module}}/{}", place.zip),
    })
}

fn resource(described: &Described, settings: &Settings, place: &Place<'_>, function: &Function) -> Value {
    let (label, files) = (&function.function, settings.file_system(place.cloud, function));
    // Functions read their secret as soon as they start, so the permissions come first.
    let rights = ["function", "secret", "secret_key"]
        .map(|policy| format!("alicloud_ram_role_policy_attachment.{policy}"));
    let mut resource = json!({
        "function_name": function.name,
        // The platform has no hash of the zip to compare with. So a change of the hash in this text triggers
        // the update.
        "description": format!(
            "{label} of {} {}, {}",
            described.workflow(),
            described.short_deployment(),
            &hex::encode(place.zip_sha256)[..16],
        ),
        "role": "${alicloud_ram_role.function.arn}",
        "runtime": place.runtime,
        "handler": HANDLER,
        "cpu": cpu(function.memory_mb, function.cpu_milli),
        "memory_size": function.memory_mb,
        "disk_size": files.disk.unwrap_or(DISK_MB),
        "timeout": function.timeout_s,
        "instance_concurrency": "${var.instance_concurrency}",
        "internet_access": true,
        "tags": "${var.tags}",
        "environment_variables": secrets::variables_of(settings, place, label),
        "log_config": [{
            "project": "${var.log_project}",
            "logstore": "${var.log_store}",
            "log_begin_rule": "None",
        }],
        // Leave the block out if the region has no VPC.
        "dynamic": {
            "vpc_config": {
                "for_each": format!("${{lookup(var.vpcs, \"{}\", null)[*]}}", place.region),
                "content": {
                    "vpc_id": "${vpc_config.value.vpc_id}",
                    "vswitch_ids": "${vpc_config.value.vswitch_ids}",
                    "security_group_id": "${vpc_config.value.security_group_id}",
                },
            },
        },
        "depends_on": rights,
    });
    if !files.layers.is_empty() {
        resource["layers"] = files.layers.iter().map(|arn| literal(arn)).collect();
    }
    if !files.mounts.is_empty() {
        let points = files
            .mounts
            .iter()
            .map(|(folder, source)| json!({ "mount_dir": literal(folder), "server_addr": literal(source) }));
        resource["nas_config"] = json!([{ "mount_points": points.collect::<Vec<_>>() }]);
        require_vpc(&mut resource, "vpcs", place.region);
    }
    if function.gpu_gb > 0 {
        // Several events in one instance would share the GPU.
        resource["instance_concurrency"] = 1.into();
        let (card, card_gb) = (settings.gpu_type(place.cloud), settings.gpu_gb(place.cloud));
        resource["gpu_config"] = json!([{ "gpu_memory_size": card_gb * 1024, "gpu_type": card }]);
    }
    if function.image || function.gpu_gb > 0 {
        let image = if function.image {
            require_image(&mut resource, place)
        } else {
            let message = format!(
                "The function `{label}` has a GPU, so it needs an image: set the variable `gpu_image`, or `gpu_images` for {} \
                 if that is not the newest deployment.",
                described.short_deployment()
            );
            require(&mut resource, "var.gpu_image != \"\"", &message);
            "${var.gpu_image}".to_owned()
        };
        resource["runtime"] = "custom-container".into();
        resource["custom_container_config"] = json!([{ "image": image, "port": PORT }]);
    } else {
        resource["code"] = json!([{
            "oss_bucket_name": "${alicloud_oss_bucket_object.program.bucket}",
            "oss_object_name": "${alicloud_oss_bucket_object.program.key}",
            "checksum": place.zip_crc64.to_string(),
        }]);
        resource["custom_runtime_config"] = json!([{ "command": [COMMAND], "port": PORT }]);
    }
    resource
}

/// The handling of failed events. Failed events of the sweeper go nowhere: their run stays in the run index,
/// and a later sweep finds it.
fn event_config(label: &str) -> Value {
    let mut config = json!({
        "function_name": format!("${{alicloud_fcv3_function.{label}.function_name}}"),
        "qualifier": QUALIFIER,
        // Task records take time, and are not needed: repeated invocations are harmless.
        "async_task": false,
        "max_async_retry_attempts": REDELIVERIES,
        "max_async_event_age_in_seconds": EVENT_AGE_S,
    });
    if has_destination(label) {
        let sweeper = "${alicloud_fcv3_function.sweeper.function_arn}";
        config["destination_config"] = json!([{ "on_failure": [{ "destination": sweeper }] }]);
    }
    replace_with(&mut config, &format!("alicloud_fcv3_function.{label}"));
    config
}

/// The reserved concurrency of a function, if a variable sets one.
fn reserved(label: &str) -> Value {
    let mut config = json!({
        "count": format!("${{length(lookup(var.reserved_concurrency, \"{label}\", null)[*])}}"),
        "function_name": format!("${{alicloud_fcv3_function.{label}.function_name}}"),
        "reserved_concurrency": format!("${{var.reserved_concurrency[\"{label}\"]}}"),
        "depends_on": [format!("alicloud_fcv3_async_invoke_config.{label}")],
    });
    replace_with(&mut config, &format!("alicloud_fcv3_function.{label}"));
    config
}

/// The last resource that configures every function. As on Lambda, the changes of one function form a chain.
pub(super) fn configured(label: &str) -> [String; 1] {
    [format!("alicloud_fcv3_concurrency_config.{label}")]
}

/// The policy that lets a service assume a role.
pub(super) fn trust(service: &str) -> Value {
    json!({
        "Version": "1",
        "Statement": [{
            "Effect": "Allow",
            "Action": "sts:AssumeRole",
            "Principal": { "Service": [service] },
        }],
    })
}

/// The count of a resource that exists only if a variable is set: one or none.
fn count_of(variable: &str) -> String {
    format!("${{min(length(var.{variable}), 1)}}")
}

/// A policy that allows one action on the resource in a variable. It exists only if the variable is set.
fn on_demand(role: &str, variable: &str, action: &str) -> Value {
    let resource = format!("${{var.{variable}}}");
    let statement = json!({ "Effect": "Allow", "Action": [action], "Resource": [resource] });
    json!({
        "count": count_of(variable),
        "policy_name": format!("{role}-{}", variable.trim_end_matches("_arn").replace('_', "-")),
        "policy_document": json!({ "Version": "1", "Statement": [statement] }).to_string(),
        "rotate_strategy": ROTATE,
        "tags": "${var.tags}",
    })
}

/// Attaches such a policy to the role of the functions.
fn attached(policy: &str, variable: &str) -> Value {
    json!({
        "count": count_of(variable),
        "role_name": "${alicloud_ram_role.function.role_name}",
        "policy_name": format!("${{alicloud_ram_policy.{policy}[0].policy_name}}"),
        "policy_type": "Custom",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::{described::sample, platform::Provider};

    fn module_of(described: &Described) -> Value {
        let settings = Settings::complete("", described, None).unwrap();
        let place = Place {
            cloud: "ALI",
            region: "cn-hongkong",
            zip: "bootstrap.zip",
            zip_sha256: &[0; 32],
            zip_crc64: 0,
            image_tag: "0123",
            runtime: "custom.debian11",
            architecture: "x86_64",
        };
        module(described, &settings, &place)
    }

    #[test]
    fn a_function_with_a_gpu_is_a_container() {
        let mut described = sample::described(Provider::ALIYUN);
        let plain = &module_of(&described)["resource"]["alicloud_fcv3_function"]["cut"];
        assert_eq!(plain["runtime"], "custom.debian11");
        assert_eq!(plain["cpu"], 0.5);
        assert_eq!(plain["instance_concurrency"], "${var.instance_concurrency}");
        described.functions[0].gpu_gb = 8;
        let with_gpu = &module_of(&described)["resource"]["alicloud_fcv3_function"]["cut"];
        assert_eq!(with_gpu["runtime"], "custom-container");
        let expected = json!([{ "gpu_memory_size": 16_384, "gpu_type": "fc.gpu.tesla.1" }]);
        assert_eq!(with_gpu["gpu_config"], expected);
        assert_eq!(with_gpu["instance_concurrency"], 1);
        assert!(with_gpu.get("code").is_none());
        assert_eq!(with_gpu["lifecycle"]["precondition"][0]["condition"], "${var.gpu_image != \"\"}");
    }

    #[test]
    fn events_that_failed_go_to_the_sweeper_and_its_own_nowhere() {
        let module = module_of(&sample::described(Provider::ALIYUN));
        let configs = &module["resource"]["alicloud_fcv3_async_invoke_config"];
        let destination = &configs["cut"]["destination_config"][0]["on_failure"][0]["destination"];
        assert_eq!(destination, "${alicloud_fcv3_function.sweeper.function_arn}");
        assert!(configs["sweeper"].get("destination_config").is_none(), "{configs}");
        assert!(!module.to_string().contains("queue"), "{module}");
    }

    #[test]
    fn the_sweeper_is_told_how_many_events_an_instance_takes_at_once() {
        let module = module_of(&sample::described(Provider::ALIYUN));
        let environment = &module["locals"]["environment"];
        assert_eq!(environment["sweeper"][AT_ONCE], "${tostring(var.instance_concurrency)}");
        assert!(environment["cut"].get(AT_ONCE).is_none(), "only the sweeper asks: {environment}");
    }

    #[test]
    fn a_vpc_and_concurrency_are_there_only_where_they_are_asked_for() {
        let module = module_of(&sample::described(Provider::ALIYUN));
        let cut = &module["resource"]["alicloud_fcv3_function"]["cut"];
        assert!(cut.get("vpc_config").is_none(), "{cut}");
        let for_each = &cut["dynamic"]["vpc_config"]["for_each"];
        assert_eq!(*for_each, "${lookup(var.vpcs, \"cn-hongkong\", null)[*]}");
        let reserved = &module["resource"]["alicloud_fcv3_concurrency_config"]["cut"];
        assert_eq!(reserved["count"], "${length(lookup(var.reserved_concurrency, \"cut\", null)[*])}");
        assert_eq!(reserved["reserved_concurrency"], "${var.reserved_concurrency[\"cut\"]}");
    }

    #[test]
    fn a_secret_is_named_and_may_be_read_alone() {
        let module = module_of(&sample::described(Provider::ALIYUN));
        for (_, told) in module["locals"]["environment"].as_object().unwrap() {
            assert_eq!(told[SECRET], "${var.secret_arn}");
        }
        for (policy, action, variable) in
            [("secret", "kms:GetSecretValue", "secret_arn"), ("secret_key", "kms:Decrypt", "secret_key_arn")]
        {
            let made = &module["resource"]["alicloud_ram_policy"][policy];
            assert_eq!(made["count"], format!("${{min(length(var.{variable}), 1)}}"));
            let document: Value = serde_json::from_str(made["policy_document"].as_str().unwrap()).unwrap();
            let resource = format!("${{var.{variable}}}");
            let statement = json!([{ "Effect": "Allow", "Action": [action], "Resource": [resource] }]);
            assert_eq!(document["Statement"], statement);
            let attached = &module["resource"]["alicloud_ram_role_policy_attachment"][policy];
            assert_eq!(attached["count"], made["count"]);
            assert_eq!(attached["policy_name"], format!("${{alicloud_ram_policy.{policy}[0].policy_name}}"));
        }
    }

    #[test]
    fn the_policy_names_what_is_the_workflows_and_nothing_else() {
        let module = module_of(&sample::described(Provider::ALIYUN));
        let policy =
            module["resource"]["alicloud_ram_policy"]["function"]["policy_document"].as_str().unwrap();
        let policy: Value = serde_json::from_str(policy).unwrap();
        for statement in policy["Statement"].as_array().unwrap() {
            for resource in statement["Resource"].as_array().unwrap() {
                let resource = resource.as_str().unwrap();
                assert!(resource.contains("two-seas") || resource.contains("two_seas"), "{resource}");
            }
        }
    }
}
