//! `s.yaml`: the functions for people who deploy with Serverless Devs. The stores and the role come from
//! Terraform, or from the user.

use jointlambda_providers::deployed::{KEYS, SECRET};
use serde_json::{Map, Value, json};

use super::{
    AT_ONCE, CALLBACKS, COMMAND, DISK_MB, EVENT_AGE_S, HANDLER, PORT, QUALIFIER, REDELIVERIES, SWEEPER,
    address, cpu, deployed, has_destination, store::LOG_STORE, timer,
};
use crate::{
    package::{
        described::{Described, Function},
        settings::Settings,
    },
    render::terraform::{Place, environment, yaml},
};

/// The document, as text.
pub(crate) fn document(described: &Described, settings: &Settings, place: &Place<'_>) -> String {
    let functions = deployed(described, settings, place.cloud);
    let resources: Map<_, _> = functions
        .iter()
        .map(|function| {
            let props = props(described, settings, place, function);
            (function.function.clone(), json!({ "component": "fc3", "props": props }))
        })
        .collect();
    // Terraform gives the log project the name of the bucket.
    let bucket = &settings.cloud(place.cloud).bucket;
    let log_project = format!("${{env('JOINTLAMBDA_LOG_PROJECT', '{bucket}')}}");
    let document = json!({
        "edition": "3.0.0",
        "name": described.workflow(),
        "access": "default",
        "vars": {
            "region": place.region,
            "role": "${env('JOINTLAMBDA_ROLE')}",
            "account": "${env('ALIBABA_CLOUD_ACCOUNT_ID')}",
            "gpu_image": "${env('JOINTLAMBDA_GPU_IMAGE', '')}",
            "log_project": log_project,
        },
        "resources": resources,
    });
    let of_residents = match settings.residents(described) {
        Some(_) => {
            "# Only the role of the functions at home may use the residents' bucket. The function for signals gets JOINTLAMBDA_ENTRY_ROLE.\n"
        }
        None => "",
    };
    let head = format!(
        "# {}\n# The environment gives the role of the functions (an ARN) and the number of the account.\n\
         # Logs go to `{LOG_STORE}` of the project that Terraform makes, or that JOINTLAMBDA_LOG_PROJECT names.\n\
         # JOINTLAMBDA_SECRET may be the ARN of a secret of KMS, with a JSON object of more variables, which the role may read.\n\
         # The function for signals reads JOINTLAMBDA_ENTRY_SECRET instead. SECRET_NAME has the value of a function's secret NAME.\n\
         {of_residents}\
         # If you raise an `instanceConcurrency`, set {AT_ONCE} of the sweeper to the same number.\n",
        crate::render::terraform::note()
    );
    head + &yaml::text(&document)
}

fn props(described: &Described, settings: &Settings, place: &Place<'_>, function: &Function) -> Value {
    let on_failure =
        format!("acs:fc:${{vars.region}}:${{vars.account}}:functions/{}", described.sweeper.name);
    let mut environment = environment(settings, place.cloud, &function.function);
    environment[KEYS] = "${env('JOINTLAMBDA_KEYS', '')}".into();
    let is_public = function.function == CALLBACKS;
    let stored = if is_public { "JOINTLAMBDA_ENTRY_SECRET" } else { SECRET };
    environment[SECRET] = format!("${{env('{stored}', '')}}").into();
    for name in settings.secrets_of(place.cloud, &function.function) {
        environment[&name] = format!("${{env('SECRET_{name}')}}").into();
    }

    let files = settings.file_system(place.cloud, function);
    let mut props = json!({
        "region": "${vars.region}",
        "functionName": function.name,
        "description": format!("{} of {} {}", function.function, described.workflow(), described.short_deployment()),
        "runtime": place.runtime,
        "handler": HANDLER,
        "cpu": cpu(function.memory_mb, function.cpu_milli),
        "memorySize": function.memory_mb,
        "diskSize": files.disk.unwrap_or(DISK_MB),
        "timeout": function.timeout_s,
        "instanceConcurrency": 1,
        "internetAccess": true,
        "role": "${vars.role}",
        "environmentVariables": environment,
        "logConfig": { "project": "${vars.log_project}", "logstore": LOG_STORE, "logBeginRule": "None" },
        "asyncInvokeConfig": {
            "qualifier": QUALIFIER,
            "asyncTask": false,
            "maxAsyncRetryAttempts": REDELIVERIES,
            "maxAsyncEventAgeInSeconds": EVENT_AGE_S,
        },
    });
    if is_public && settings.residents(described).is_some() {
        props["role"] = "${env('JOINTLAMBDA_ENTRY_ROLE')}".into();
    }
    if !files.layers.is_empty() {
        props["layers"] = files.layers.into();
    }
    if !files.mounts.is_empty() {
        let points =
            files.mounts.iter().map(|(folder, source)| json!({ "mountDir": folder, "serverAddr": source }));
        props["nasConfig"] = json!({ "mountPoints": points.collect::<Vec<_>>() });
    }
    let trigger = match function.function.as_str() {
        SWEEPER => Some(("sweep", "timer", timer())),
        CALLBACKS => Some(("callbacks", "http", address())),
        _ => None,
    };
    if let Some((name, kind, config)) = trigger {
        props["triggers"] = json!([{
            "triggerName": name,
            "triggerType": kind,
            "qualifier": QUALIFIER,
            "triggerConfig": config,
        }]);
    }
    if has_destination(&function.function) {
        props["asyncInvokeConfig"]["destinationConfig"] =
            json!({ "onFailure": { "destination": on_failure } });
    }
    if function.gpu_gb > 0 {
        let card = settings.gpu_type(place.cloud);
        props["gpuConfig"] = json!({ "gpuMemorySize": settings.gpu_gb(place.cloud) * 1024, "gpuType": card });
    }
    if function.image || function.gpu_gb > 0 {
        let own = format!("${{env('JOINTLAMBDA_IMAGE_REPOSITORY')}}:{}", place.image_tag);
        let image = if function.image { &own } else { "${vars.gpu_image}" };
        props["runtime"] = "custom-container".into();
        props["customContainerConfig"] = json!({ "image": image, "port": PORT });
    } else {
        props["code"] = format!("./{}", place.zip).into();
        props["customRuntimeConfig"] = json!({ "command": [COMMAND], "port": PORT });
    }
    props
}
