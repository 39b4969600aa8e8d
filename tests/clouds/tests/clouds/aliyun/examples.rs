//! Deploys and runs the examples on one account of Alibaba Cloud, as a user does: `cargo jointlambda`
//! packages them, its output is deployed, and their own commands run them.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use aliyun_emulator::fault::Service;
use aliyun_wire::AccessKey;
use jointlambda_cloud_tests::{
    AliyunAccount,
    artefacts::{Deployed, Plan, serverless_devs},
    processes::output,
};
use jointlambda_test_support::free_address;
use serde_json::{Map, Value, json};
use tempfile::TempDir;

use crate::examples::{EXAMPLES, Example, REGION};

/// How long a command's credentials are valid.
const VALID: Duration = Duration::from_secs(900);
/// The settings that put both clouds of an example on one account.
const ONE_ACCOUNT: &str = "[clouds.AWS]\nsame_as = \"ALI\"\n";

/// A packaged example.
struct Packaged<'a> {
    example: &'static Example,
    account: &'a AliyunAccount,
    out: PathBuf,
}

impl<'a> Packaged<'a> {
    fn of(example: &'static Example, account: &'a AliyunAccount, folder: &Path) -> Self {
        let out = folder.join(example.name);
        let (name, instance) = (example.name, &example.name[..3]);
        let names = format!("[clouds.ALI]\ntable = \"jl-{instance}/rows\"\nbucket = \"{name}-objects\"\n");
        example.build("aliyun", &out, &format!("{ONE_ACCOUNT}{names}"));
        Packaged { example, account, out }
    }

    fn plan(&self) -> Plan {
        let at_once = match self.example.name {
            "monte-carlo" => 4,
            "video-analytics" => 2,
            _ => 1,
        };
        let variables = json!({
            "environment": { "RUST_LOG": "info" },
            "instance_concurrency": at_once,
            "keep_data": false,
            "keys": "",
        });
        let variables = variables.as_object().expect("it is one").clone();
        let plan =
            Plan::new(&self.out.join("aliyun"), &variables, &Deployed::default()).expect("it can be planned");
        check_instance_types(&plan);
        plan
    }

    /// Runs one of the example's commands with temporary credentials. Returns the exit code, stdout and
    /// stderr.
    fn commanded(&self, args: &[&str], key: &AccessKey) -> (Option<i32>, String, String) {
        let name = self.example.name;
        let variables = self.account.variables_with(key);
        let (code, out, err) =
            output(self.example.command().args(args).envs(variables).env("RUST_LOG", "trace"));
        for part in [&key.secret, key.token.as_ref().expect("it is temporary")] {
            assert!(!out.contains(part) && !err.contains(part), "{name} {args:?} shows a secret");
        }
        (code, out, err)
    }

    /// Runs a command, which must succeed. Returns its output.
    fn command(&self, args: &[&str]) -> String {
        let key = self.account.emulator.credentials(VALID).key;
        let (code, out, err) = self.commanded(args, &key);
        assert_eq!(code, Some(0), "{} {args:?}: {out}{err}", self.example.name);
        out
    }

    /// Checks that a command says in one line that its credentials have expired, and in another what to do.
    fn says_that_credentials_have_expired(&self) {
        let key = self.account.emulator.credentials(VALID).key;
        self.account.emulator.clock().advance(2 * VALID);
        let settings = self.out.join("jointlambda.toml");
        let there = ["--target", "aliyun", "--settings", settings.to_str().expect("it is text")];
        for command in [&["list", "--all"][..], &["status", "--id", "monday"], &["run", "--id", "friday"]] {
            let (code, out, err) = self.commanded(&[command, &there[..]].concat(), &key);
            assert!(code != Some(0) && out.is_empty(), "{command:?}: {out}{err}");
            let lines: Vec<_> = err.lines().filter(|line| line.starts_with("error:")).collect();
            assert!(
                lines.len() == 1 && lines[0].contains("have expired: check ALIBABA_CLOUD_"),
                "{command:?}: {err}"
            );
        }
    }

    /// Moves the run rows to another table. Commands must still find the run in the old table, and must leave
    /// it alone.
    fn look_after_a_move(&self, settings: &Path, id: &str) {
        let text = fs::read_to_string(settings).expect("it is there");
        let table = text.lines().find_map(|line| line.strip_prefix("table = ")).expect("there is a table");
        let moved = format!(
            "{}\n[[moved_from]]\nprovider = \"aliyun\"\nregion = \"{REGION}\"\ntable = {table}\n",
            text.replace(table, "\"elsewhere/rows\"")
        );
        let path = self.out.join("moved.toml");
        fs::write(&path, moved).expect("it can be written");
        let there = ["--target", "aliyun", "--settings", path.to_str().expect("it is text")];
        let key = self.account.emulator.credentials(VALID).key;
        for command in [&["status", "--id", id][..], &[&["run", "--id", id], self.example.flags].concat()] {
            let (code, out, err) = self.commanded(&[command, &there[..]].concat(), &key);
            assert!(code == Some(2) && out.is_empty(), "{command:?}: {out}{err}");
            assert!(err.contains(" of another version of the workflow"), "{command:?}: {err}");
        }
    }

    /// Runs the example, calls its timers, and deletes the functions.
    async fn try_and_remove(&self, deployed: &Deployed, id: &str) {
        tokio::task::block_in_place(|| {
            self.example.run_and_look("aliyun", &self.out, id, |args| self.command(args));
            self.look_after_a_move(&self.out.join("jointlambda.toml"), id);
        });
        assert_eq!(deployed.timers.len(), 1, "a sweeper is called by the clock");
        for timer in &deployed.timers {
            let swept = self.account.fire(timer).await;
            assert_eq!(swept.as_deref(), Ok(r#"{"swept":0}"#), "no run is open");
        }
        for function in &deployed.functions {
            self.account.delete_function(function).await.expect("it is there");
        }
    }

    /// Deploys the Terraform output and runs the example.
    async fn by_terraform(&self) {
        let deployed =
            self.account.apply(&self.plan().resources, Deployed::default()).await.expect("it can be applied");
        self.account.emulator.forget_requests();
        self.try_and_remove(&deployed, "monday").await;
        // The functions' role must allow every request of the functions, the client and the sweeper.
        for (service, operations) in self.account.emulator.requests() {
            for operation in operations.keys().filter(|operation| *operation != "DeleteFunction") {
                let action = action(service, operation);
                assert!(deployed.actions.contains(&action), "{action} is not in {:?}", deployed.actions);
            }
        }
    }

    async fn by_serverless_devs(&self) {
        let environment = BTreeMap::from([
            ("JOINTLAMBDA_ROLE", "acs:ram::1234567890123456:role/functions".to_owned()),
            ("ALIBABA_CLOUD_ACCOUNT_ID", "1234567890123456".to_owned()),
        ]);
        let mut documents = fs::read_dir(self.out.join("aliyun")).expect("it is there").flatten();
        let document = documents.find_map(|entry| {
            let path = entry.path().join("s.yaml");
            path.is_file().then_some(path)
        });
        let document = document.expect("there is a document");
        let deployed = serverless_devs::deploy(&document, &environment, self.account).await;
        self.try_and_remove(&deployed.expect("it can be deployed"), "tuesday").await;
    }
}

/// The permission for an operation.
fn action(service: Service, operation: &str) -> String {
    match (service, operation) {
        (Service::Tablestore, operation) => format!("ots:{operation}"),
        (Service::Oss, "ListObjectsV2") => "oss:ListObjects".to_owned(),
        (Service::Oss, operation) => format!("oss:{operation}"),
        (Service::FunctionCompute, operation) => format!("fc:{operation}"),
        (Service::Kms, operation) => format!("kms:{operation}"),
    }
}

/// An account whose functions find their services on loopback, although the deployed documents do not say so.
async fn empty_account() -> AliyunAccount {
    let addresses = [(); 3].map(|()| free_address());
    let names = ["TABLESTORE", "OSS", "FC"].map(|name| format!("ALIBABA_CLOUD_{name}_ENDPOINT"));
    AliyunAccount::empty(REGION, |options| {
        [options.tablestore_port, options.oss_port, options.function_compute_port] =
            addresses.map(|one| one.port());
        options.function_environment =
            names.into_iter().zip(addresses.map(|one| format!("http://{one}"))).collect();
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_examples_run_on_one_account_from_what_is_written_for_them() {
    let folder = TempDir::new().expect("a folder can be made");
    let account = empty_account().await;
    for example in &EXAMPLES {
        let packaged = Packaged::of(example, &account, folder.path());
        packaged.by_terraform().await;
        if example.name == "iot-pipeline" {
            packaged.by_serverless_devs().await;
            packaged.says_that_credentials_have_expired();
        }
    }
}

/// The code that reads the documents must refuse anything unknown.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_document_with_something_else_in_it_is_refused() {
    let (folder, account) = (TempDir::new().expect("a folder can be made"), empty_account().await);
    let packaged = Packaged::of(&EXAMPLES[0], &account, folder.path());
    let root = packaged.out.join("aliyun");
    let functions = fs::read_dir(&root).expect("it is there").flatten().map(|entry| entry.path());
    let functions = functions.filter(|path| path.join("s.yaml").is_file()).collect::<Vec<_>>();
    let modules =
        [root.join("main.tf.json"), root.join("store/main.tf.json"), functions[0].join("main.tf.json")];
    for (module, at, value, why) in [
        (2, "/resource/alicloud_fcv3_function/sweeper/memory", json!(1), "`memory`, which is not known"),
        (2, "/resource/alicloud_fcv3_function/sweeper/cpu", Value::Null, "no `cpu`"),
        (2, "/resource/alicloud_fcv3_function/sweeper/role", json!("acs:ram::1:role/x"), "there is no role"),
        (2, "/resource/alicloud_fcv3_alias", json!({ "a": {} }), "no resource of the kind"),
        (2, "/resource/alicloud_fcv3_trigger/sweep/function_name", json!("x"), "there is no function `x`"),
        (2, "/variable/gpu_image", Value::Null, "is given `gpu_image`"),
        (2, "/locals/environment/sweeper/A", json!("${local.nothing}"), "there is no locals.nothing"),
        (2, "/output/functions/value", json!("${var.nothing}"), "there is no variable.nothing"),
        (1, "/resource/alicloud_ots_table/rows/primary_key/0/type", json!("Binary"), "a key of the type"),
        (1, "/resource/alicloud_ots_table/rows/instance_name", json!("x"), "there is no instance `x`"),
        (1, "/output/bucket/value", json!("${alicloud_oss_bucket.objects.name}"), "has no `name`"),
        (0, "/module/store-ap-northeast-1/object_days", json!("16"), "no number"),
        (0, "/module/store-ap-northeast-1/table", Value::Null, "is not given `table`"),
        (
            0,
            "/terraform/required_providers/alicloud/version",
            json!(">= 1.289.0"),
            "InvalidDestinationResources",
        ),
        (0, "/provider/alicloud/0/alias", json!("x"), "a provider that is not there"),
        (0, "/output/tables/value", json!("${module.store-ap-northeast-1.rows}"), "there is no output.rows"),
    ] {
        let text = fs::read_to_string(&modules[module]).expect("it is there");
        let mut document: Value = serde_json::from_str(&text).expect("it is JSON");
        let (parent, key) = at.rsplit_once('/').expect("it is in something");
        let parent = document.pointer_mut(parent).expect("it is there");
        match value {
            Value::Null => drop(parent.as_object_mut().and_then(|all| all.remove(key)).expect("it is there")),
            value => parent[key] = value,
        }
        fs::write(&modules[module], document.to_string()).expect("it can be written");
        let fresh = empty_account().await;
        let refused =
            match Plan::new(&root, &Map::from_iter([("keys".to_owned(), json!(""))]), &Deployed::default()) {
                Ok(plan) => fresh.apply(&plan.resources, Deployed::default()).await.map(drop),
                Err(why) => Err(why),
            };
        assert!(refused.as_ref().is_err_and(|error| error.contains(why)), "{at}: {refused:?}");
        fs::write(&modules[module], text).expect("it can be written");
    }
    account
        .apply(&packaged.plan().resources, Deployed::default())
        .await
        .expect("without that it is deployed");
}

/// The emulator creates any instance of TableStore, but some regions lack one of the two types.
fn check_instance_types(plan: &Plan) {
    const SCHEMA: &str = include_str!("../../../../../tools/cargo-jointlambda/tests/it/alicloud_schema.json");
    let schema: Value = serde_json::from_str(SCHEMA).expect("it is JSON");

    for instance in plan.resources.iter().filter(|resource| resource.kind == "alicloud_ots_instance") {
        let lacks = if instance.fields["instance_type"] == "Capacity" {
            "without_capacity"
        } else {
            "without_high_performance"
        };
        let rules = schema["rules_beyond_the_schema"].as_array().into_iter().flatten();
        let mut regions = rules.filter_map(|rule| rule[lacks].as_array()).flatten();
        assert!(regions.all(|region| *region != instance.region), "{} is {lacks}", instance.region);
    }
}
