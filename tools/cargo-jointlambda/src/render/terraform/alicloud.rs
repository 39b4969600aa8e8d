//! Alibaba Cloud: Function Compute 3.0, TableStore, OSS.
//!
//! The documents follow the reference of Terraform's provider. They were never applied to the live service.

mod alarms;
pub(crate) mod events;
pub(crate) mod functions;
pub(crate) mod policy;
pub(crate) mod residents;
pub(crate) mod serverless_devs;
pub(crate) mod store;

use jointlambda_providers::{
    Provider,
    deployed::{CALLBACKS, EVENTS, EVENTS_AT_ONCE as AT_ONCE, HTTP, SWEEPER},
};
use serde_json::{Value, json};

use super::root::Spec;
use crate::package::{
    described::{Described, Function, OwnFunction},
    settings::Settings,
};

/// The root for Alibaba Cloud.
pub(crate) const ROOT: Spec = Spec {
    name: "alicloud",
    source: "aliyun/alicloud",
    // Up to 1.289, an `on_failure` alone comes with an empty `onSuccess`, which the service refuses (issue 10031 of
    // the provider). Its pull request 10298 fixes that; by the dates of releases it is in 1.291 at the latest.
    // An `on_success` of our own would double the invocations.
    version: ">= 1.291.0, < 2.0.0",
    provider: |_| json!({}),
    variables,
    store_variables: &[
        "instance_type",
        "instance_types",
        "keep_data",
        "kms_key_ids",
        "log_action_policy",
        "log_retention_days",
        "table_networks",
        "tags",
    ],
    function_variables: &[
        "alarm_contact_groups",
        "environment",
        "gpu_image",
        "image_repositories",
        "instance_concurrency",
        "keys",
        "most_invocations",
        "policies",
        "reserved_concurrency",
        "secret_arn",
        "secret_key_arn",
        "tags",
        "vpcs",
    ],
    store_outputs: &[],
};

/// The keys of the zips in a bucket begin with this. The keys of a run's objects begin with its id, in hexadecimal digits.
const ZIP_PREFIX: &str = "jointlambda/";
/// The port that the program listens on.
const PORT: u32 = 9000;
/// The program that the platform starts.
const COMMAND: &str = "/code/bootstrap";
/// The platform requires a handler, but ignores it for a custom runtime.
const HANDLER: &str = "index.handler";
/// Disk of an instance in MB: the smallest.
const DISK_MB: u32 = 512;
/// How often an event is delivered again after a failure, and how old it may get.
const REDELIVERIES: u32 = Provider::ALIYUN.limits().redeliveries;
const EVENT_AGE_S: u32 = Provider::ALIYUN.limits().event_age_s;
/// How often the sweeper runs.
const SWEEP: &str = "@every 1m";
/// The version of a function that callers invoke.
const QUALIFIER: &str = "LATEST";

/// The type of the variable with the VPC for functions in each region.
const VPCS: &str = "map(object({ vpc_id = string, vswitch_ids = list(string), security_group_id = string }))";

fn variables() -> Value {
    json!({
        "alarm_contact_groups": {
            "type": "list(string)",
            "description": "The names of the contact groups that Cloud Monitor notifies of alarms. Without a group, there are no \
                            such alarms. See `docs/run/alibaba.md#alarms` for when they fire.",
            "default": [],
        },
        "most_invocations": {
            "type": "number",
            "description": "How often a function may be invoked in 5 minutes without an alarm. Alibaba Cloud counts each minute \
                            separately, so there the alarm fires when 5 minutes in a row each exceed a fifth of this number.",
            "default": 100000,
        },
        "gpu_image": {
            "type": "string",
            "description": "Your own container image for the functions that have a GPU, but neither the option `image` nor \
                            `python`. The image must have your binary as its entrypoint. This variable applies only to the newest \
                            version.",
            "default": "",
        },
        "gpu_images": {
            "type": "map(string)",
            "description": "A map from a version to its image, instead of `gpu_image`. Each older version that is still deployed \
                            needs the image with its own binary.",
            "default": {},
        },
        "secret_key_arns": {
            "type": "map(string)",
            "description": "A map from each region to the KMS key that encrypts its stored secret in `secret_arns`, instead of \
                            `secret_key_arn`.",
            "default": {},
        },
        "instance_concurrency": {
            "type": "number",
            "description": "How many invocations one function instance handles at once, from 1 to 200. They share the instance's \
                            memory and processors. An instance with a GPU always handles one invocation. With 1, a call fails if \
                            it crashes its process in every attempt. With a higher value, jointlambda cannot tell which call \
                            caused a crash. So none of those calls fails, and the sweeper sends them again.",
            "default": 1,
        },
        "instance_type": {
            "type": "string",
            "description": "The type of a new TableStore instance: `HighPerformance` or `Capacity`. The default is \
                            `HighPerformance` where the region offers it. `deploy` asks TableStore which types the region offers, \
                            and `build` goes by the Terraform provider's lists of 2021. An existing instance keeps its type, \
                            because a change would destroy its data.",
            "default": "",
        },
        "instance_types": {
            "type": "map(string)",
            "description": "A map from each region to the type of a new TableStore instance. It overrides `instance_type`.",
            "default": {},
        },
        "keep_data": {
            "type": "bool",
            "description": "While this is `true`, Terraform cannot delete the tables, or buckets that hold objects. See \
                            `docs/run/terraform.md#remove-everything`.",
            "default": true,
        },
        "kms_key_ids": {
            "type": "map(string)",
            "description": "A map from the name of a bucket to the id of your own KMS key, which encrypts the bucket's objects. \
                            Anyone who uses the bucket then needs `kms:GenerateDataKey` and `kms:Decrypt` on the key. That \
                            includes the functions, which get permissions through `policies`, and also the CLI, your services and \
                            the user who runs Terraform. This variable is unverified.",
            "default": {},
        },
        "log_action_policy": {
            "type": "string",
            "description": "The id of an action policy, which tells Log Service whom to notify. Without it, there are no alerts \
                            that come from logs, such as the alert for a failed run. See `docs/run/alibaba.md#alarms` for when \
                            they fire.",
            "default": "",
        },
        "policies": {
            "type": "list(string)",
            "description": "The names of further custom RAM policies for the functions, with the permissions that your own code \
                            needs.",
            "default": [],
        },
        "reserved_concurrency": {
            "type": "map(number)",
            "description": "A map from a function's name in the workflow to its reserved concurrency, as in `{ charge = 20 }`. \
                            That part of the account's concurrency belongs to the function alone. On AWS, the function can also \
                            have no more instances than that. A new AWS account cannot reserve concurrency.",
            "default": {},
        },
        "secret_arn": {
            "type": "string",
            "description": "The ARN of a stored secret, which keeps secrets out of Terraform's state. On AWS, it is in Secrets \
                            Manager. On Alibaba Cloud, it is in KMS, as `acs:kms:REGION:ACCOUNT:secret/NAME`, and needs an \
                            instance of KMS, from $4.50 a day. The stored secret is a JSON object of environment variables, such \
                            as the signing secret `JOINTLAMBDA_KEYS` and the access key for the other provider. Every workflow \
                            reads the whole object, so an access key in it also reaches the workflows that use only one provider. \
                            Your functions and the sweeper read the stored secret when they start. If that fails, the invocation \
                            fails, and the next process tries again. After you change the stored secret, also change a value in \
                            `environment` and apply, which restarts the functions.",
            "default": "",
        },
        "secret_key_arn": {
            "type": "string",
            "description": "The ARN of the KMS key that encrypts the stored secret of `secret_arn`, as \
                            `acs:kms:REGION:ACCOUNT:key/ID`. Set it only if you use a key of your own.",
            "default": "",
        },
        "table_networks": {
            "type": "list(string)",
            "description": "The networks from which TableStore accepts requests. Clients, and the functions of other clouds, need \
                            `INTERNET`.",
            "default": ["CLASSIC", "INTERNET", "VPC"],
        },
        "vpcs": {
            "type": VPCS,
            "description": "A map from each region to a VPC that the functions can then reach. The functions still reach the \
                            internet too. Terraform's provider cannot take a function out of its VPC again.",
            "default": {},
        },
    })
}

/// The vCPUs of a function.
fn cpu(memory_mb: u32, cpu_milli: u32) -> f64 {
    f64::from(Provider::ALIYUN.limits().cpu_milli(memory_mb, cpu_milli)) / 1000.0
}

/// The functions and the sweeper of a cloud, as they are deployed.
fn deployed(described: &Described, settings: &Settings, cloud: &str) -> Vec<Function> {
    let sized = |function: &Function| {
        let (memory_mb, cpu_milli) =
            settings.size_with_gpu(cloud, function).unwrap_or((function.memory_mb, function.cpu_milli));
        Function { memory_mb, cpu_milli, ..function.clone() }
    };

    let mut functions: Vec<_> = described.functions_on(cloud).map(sized).collect();
    functions.push(own(SWEEPER, &described.sweeper, cloud));
    functions.extend(described.callbacks_on(cloud).map(|callbacks| own(CALLBACKS, callbacks, cloud)));
    functions
}

fn own(function: &str, own: &OwnFunction, cloud: &str) -> Function {
    Function {
        function: function.to_owned(),
        name: own.name.clone(),
        memory_mb: own.memory_mb,
        timeout_s: own.timeout_s,
        gpu_gb: 0,
        image: false,
        cpu_milli: 0,
        clouds: vec![cloud.to_owned()],
        fused: None,
        also_runs: Default::default(),
        home: false,
    }
}

/// Whether failed events of a function go to the sweeper. That is so for the workflow's functions. No run
/// depends on events of the others.
fn has_destination(function: &str) -> bool {
    ![SWEEPER, CALLBACKS, EVENTS, HTTP].contains(&function)
}

/// The configuration of the sweeper's timer. Terraform's provider compares it with the service's as a whole, and its
/// own tests always have a payload.
fn timer() -> Value {
    json!({ "cronExpression": SWEEP, "enable": true, "payload": "sweep" })
}

/// The configuration of the public address: everyone may send a `POST`, and no other method. Source:
/// HTTPTriggerConfig of Function Compute 3.0.
fn address() -> Value {
    json!({ "authType": "anonymous", "disableURLInternet": false, "methods": ["POST"] })
}
