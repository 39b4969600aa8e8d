//! Who can read uploads, residents and secrets. These tests evaluate the generated documents, as Terraform and the providers would.

use std::collections::{BTreeMap, BTreeSet};

use jointlambda_dev::{Deployed, documents::Plan};
use regex_lite::Regex;
use serde_json::{Map, Value, json};

use crate::{
    apps::with_tides,
    harness::{Project, SETTINGS},
    schema::check_all,
};

const ENTRY_POINTS: &str = r#""events": { "name": "two-seas-from-events", "memory_mb": 256, "timeout_s": 30 },
  "http": { "name": "two-seas-public-http", "memory_mb": 256, "timeout_s": 30 }, "retention_s""#;
const UPLOADS: &str = "[events.scans]\nbucket = 'scans'\nprefix = 'in/'\n";
const RESIDENTS: &str = "resident_bucket = 'kept'\n";

/// A provider, as the home of the workflow.
#[derive(Clone, Copy)]
struct Home {
    top: &'static str,
    cloud: &'static str,
    index: usize,
    region: &'static str,
    /// What the name of a bucket follows in a policy.
    arn: &'static str,
    service: &'static str,
    listing: &'static str,
}

const ON_AWS: Home = Home {
    top: "aws",
    cloud: "AWS",
    index: 0,
    region: "ap-northeast-1",
    arn: "arn:aws:s3:::",
    service: "s3",
    listing: "ListBucket",
};
const ON_ALIYUN: Home = Home {
    top: "aliyun",
    cloud: "ALI",
    index: 1,
    region: "cn-hongkong",
    arn: "acs:oss:cn-hongkong:1234:",
    service: "oss",
    listing: "ListObjects",
};

/// For each provider, the name of its root and a package that gives this root every output.
pub(crate) fn with_all_outputs() -> [(&'static str, Project); 2] {
    let signals = r#""callbacks": { "name": "two-seas-public-callbacks", "memory_mb": 256, "timeout_s": 30 }, "retention_s""#;

    [ON_AWS, ON_ALIYUN].map(|home| {
        let project = home.with_residents();
        for program in ["src/aws.json", "src/aliyun.json"] {
            project.replace(program, "\"retention_s\"", signals);
        }
        (home.top, project)
    })
}

impl Home {
    /// A workflow with entry points. It has a cloud on each provider, and a third in another region of this provider.
    fn project(self, settings: &str) -> Project {
        let project = Project::with_aliyun();
        let far = format!(
            r#""region": "cn-hongkong" }}, {{ "name": "FAR", "provider": "{}", "region": "us-east-1" }}"#,
            self.top
        );

        for program in ["src/aws.json", "src/aliyun.json"] {
            project.replace(program, "\"retention_s\"", ENTRY_POINTS);
            project.replace(program, "\"home\": 0", &format!("\"home\": {}", self.index));
            project.replace(program, r#""region": "cn-hongkong" }"#, &far);
        }

        let table = if self.top == "aws" { "far" } else { "jl-far/far" };
        project.set(&format!("{settings}[clouds.FAR]\ntable = '{table}'\nbucket = 'far-objects'\n"));
        project
    }

    /// The same with a `home` function, and with a bucket for its residents.
    fn with_residents(self) -> Project {
        let project = self.project("");
        for program in ["src/aws.json", "src/aliyun.json"] {
            project.replace(program, r#""function": "cut","#, r#""function": "cut", "home": true,"#);
        }

        let heading = format!("[clouds.{}]\n", self.cloud);
        project.replace(SETTINGS, &heading, &format!("{heading}{RESIDENTS}"));
        project
    }

    /// The roles and the keys that may do something, by their modules and by the files of their policies.
    fn who_may(self, project: &Project, action: &str, resource: &str) -> BTreeSet<String> {
        let mut policies = BTreeMap::<String, Vec<Value>>::new();

        for one in evaluate(project, self.top, json!({})).resources {
            let text = match one.kind.as_str() {
                "aws_iam_role_policy" => &one.fields["policy"],
                "alicloud_ram_policy" => &one.fields["policy_document"],
                _ => continue,
            };
            let module = one.module_and_name().0.trim_start_matches("module.");
            policies
                .entry(module.to_owned())
                .or_default()
                .push(serde_json::from_str(text.as_str().unwrap()).unwrap());
        }
        for key in ["key", "command"] {
            policies.insert(key.to_owned(), vec![project.json(&format!("{}/{key}-policy.json", self.top))]);
        }

        let (action, resource) = (format!("{}:{action}", self.service), format!("{}{resource}", self.arn));
        policies.retain(|_, policies| allows(policies, &action, &resource, ""));
        policies.into_keys().collect()
    }

    /// The modules with these beginnings in the home's region, and some other holders.
    fn holders(self, at_home: &[&str], others: &[&str]) -> BTreeSet<String> {
        let modules = at_home.iter().map(|start| format!("{start}-{}", self.region));
        modules.chain(others.iter().map(|&other| other.to_owned())).collect()
    }
}

fn evaluate(project: &Project, top: &str, variables: Value) -> Plan {
    let mut variables: Map<String, Value> = serde_json::from_value(variables).unwrap();
    variables.insert("keys".to_owned(), "0".repeat(64).into());
    Plan::new(&project.path("deploy").join(top), &variables, &Deployed::default()).unwrap()
}

/// Whether some statement allows a request of the function with the ARN `caller`, and none denies that request.
fn allows(policies: &[Value], action: &str, resource: &str, caller: &str) -> bool {
    let any_matches = |patterns: &Value, text: &str| {
        patterns.as_array().unwrap().iter().any(|pattern| {
            let pattern =
                regex_lite::escape(pattern.as_str().unwrap()).replace(r"\*", ".*").replace(r"\?", ".");
            Regex::new(&format!("^{pattern}$")).unwrap().is_match(text)
        })
    };
    let applies = |statement: &&Value| {
        let callers = statement.pointer("/Condition/ArnLike/lambda:SourceFunctionArn");
        any_matches(&statement["Action"], action)
            && any_matches(&statement["Resource"], resource)
            && callers.is_none_or(|callers| any_matches(callers, caller))
    };

    let statements = policies.iter().flat_map(|policy| policy["Statement"].as_array().unwrap());
    let effects =
        BTreeSet::from_iter(statements.filter(applies).map(|statement| statement["Effect"].as_str()));
    effects == BTreeSet::from([Some("Allow")])
}

/// The names of the functions that get an environment variable, if the root has these `variables`.
fn who_gets(project: &Project, top: &str, variables: &Value, name: &str) -> BTreeSet<String> {
    let resources = evaluate(project, top, variables.clone()).resources;
    let functions = resources.iter().filter(|one| {
        let all =
            one.fields.get("environment_variables").unwrap_or(&one.fields["environment"][0]["variables"]);
        all.get(name).is_some_and(|value| value != "")
    });
    functions.map(|one| one.fields["function_name"].as_str().unwrap().replace("two-seas-", "")).collect()
}

fn names<const N: usize>(names: [&str; N]) -> BTreeSet<String> {
    names.map(str::to_owned).into()
}

fn refusal(project: &Project) -> String {
    project.run(&["build", "--profile", "dev"]).error().to_owned()
}

const AT_HOME: [&str; 3] = ["functions-01234567", "events-two-seas", "http-two-seas"];

#[test]
fn an_upload_is_readable_only_at_home_unless_it_is_shared() {
    for home in [ON_AWS, ON_ALIYUN] {
        let project = home.project(UPLOADS);
        let readers = || home.who_may(&project, "GetObject", "scans/in/passport.png");
        project.build(&[]);
        assert_eq!(readers(), home.holders(&AT_HOME, &[]));

        project.replace(SETTINGS, UPLOADS, &format!("{UPLOADS}shared = true\n"));
        project.build(&[]);
        assert_eq!(readers(), home.holders(&AT_HOME, &["functions-01234567-us-east-1", "key"]));
    }
}

#[test]
fn the_permission_of_an_earlier_release_is_withdrawn_only_by_force() {
    for home in [ON_AWS, ON_ALIYUN] {
        // Earlier releases of the tool have shared all uploads, and recorded only the policies.
        let project = home.project(&format!("{UPLOADS}shared = true\n"));
        project.build(&[]);
        let mut manifest = project.json(".jointlambda.json");
        manifest["deployment"]["roots"][home.top].as_object_mut().unwrap().remove("uploads").unwrap();
        project.write("deploy/.jointlambda.json", &manifest.to_string());

        project.replace(SETTINGS, "shared = true\n", "");
        for program in ["src/aws.json", "src/aliyun.json"] {
            project.replace(program, "01234567", "12345678");
        }
        let error = refusal(&project);
        assert!(
            error.contains("`scans/in/*`") && error.contains("`shared = true` into `[events.scans]`"),
            "{error}"
        );

        let notes = project.build(&["--force"])["notes"].to_string();
        assert!(notes.contains("from other regions: 01234567"), "{notes}");
        assert!(notes.contains(&format!("{}/key-policy.json allows less", home.top)), "{notes}");

        let at_home = [&AT_HOME[..], &["functions-12345678"]].concat();
        let expected = home.holders(&at_home, &["functions-01234567-us-east-1"]);
        assert_eq!(home.who_may(&project, "GetObject", "scans/in/passport.png"), expected);

        // The permission does not come back from the earlier version, and is not withdrawn twice.
        project.build(&[]);
        assert_eq!(home.who_may(&project, "GetObject", "scans/in/passport.png"), expected);
    }
}

#[test]
fn a_shared_section_may_not_cover_the_uploads_of_another() {
    let project = ON_AWS.project(&format!("{UPLOADS}[events.all]\nbucket = 'scans'\nshared = true\n"));
    assert!(refusal(&project).contains("could read the uploads of `[events.scans]`"));
}

#[test]
fn only_the_functions_at_home_can_use_residents() {
    for (home, provider) in [(ON_AWS, "aws"), (ON_ALIYUN, "alicloud")] {
        let project = home.with_residents();
        project.build(&[]);

        let version = ["functions-01234567"];
        for action in ["GetObject", "PutObject"] {
            assert_eq!(home.who_may(&project, action, "kept/0a.resident/1b"), home.holders(&version, &[]));
        }
        for (action, resource) in [("DeleteObject", "kept/0a.resident/1b"), (home.listing, "kept")] {
            assert_eq!(home.who_may(&project, action, resource), home.holders(&version, &["command"]));
        }

        let resources = evaluate(&project, home.top, json!({})).resources;
        let module = format!("module.residents-{}", home.region);
        let own = resources.iter().filter(|one| one.module_and_name().0 == module);
        let bucket = Value::from_iter(own.map(|one| one.fields.clone())).to_string();
        for part in [
            "\"kept\"",
            "AES256",
            "block_public_",
            "SecureTransport",
            "\"prefix\":\"\"",
            "\"force_destroy\":false",
        ] {
            assert!(bucket.contains(part), "{part} is in {bucket}");
        }

        let guards = project.json(&format!("{}/main.tf.json", home.top))["resource"]["terraform_data"].take();
        assert!(guards.get(format!("names-of-residents-{}", home.region)).is_some(), "{guards}");
        assert!(
            who_gets(&project, home.top, &json!({}), "JOINTLAMBDA_RESIDENT_BUCKET").contains("01234567-cut")
        );

        // The schema has no resources for events.
        for program in ["src/aws.json", "src/aliyun.json"] {
            project.replace(program, ENTRY_POINTS, "\"retention_s\"");
        }
        project.build(&["--force"]);
        check_all(&project.path("deploy").join(home.top), provider);
    }
}

#[test]
fn the_role_of_a_caller_reads_at_home_only_in_the_functions_there() {
    let project = ON_AWS.with_residents();
    project.write(SETTINGS, &format!("{UPLOADS}{}", project.read(SETTINGS)));
    project.build(&["--module"]);

    let policy = [project.json("aws/role-policy.json")];
    let reads = |object: &str, region: &str, function: &str| {
        let caller = format!("arn:aws:lambda:{region}:111122223333:function:two-seas-{function}");
        allows(&policy, "s3:GetObject", &format!("arn:aws:s3:::{object}"), &caller)
    };

    for object in ["kept/0a.resident/1b", "scans/in/passport.png"] {
        assert!(reads(object, ON_AWS.region, "01234567-cut") && !reads(object, "us-east-1", "01234567-cut"));
    }
    for entry_point in ["public-http", "public-callbacks", "from-events"] {
        assert!(!reads("kept/0a.resident/1b", ON_AWS.region, entry_point));
    }
}

#[test]
fn the_bucket_of_residents_is_needed_and_keeps_its_name() {
    let project = ON_AWS.with_residents();
    let named = project.read(SETTINGS);

    project.replace(SETTINGS, RESIDENTS, "");
    let error = refusal(&project);
    assert!(error.contains("`resident_bucket`") && error.contains("cargo jointlambda init"), "{error}");

    project.write(SETTINGS, &named);
    project.build(&[]);
    project.replace(SETTINGS, "'kept'", "'other'");
    assert!(refusal(&project).contains("write `kept` again"));

    // An earlier version keeps residents after the source has lost its `home` function.
    project.write(SETTINGS, &named.replace(RESIDENTS, ""));
    for program in ["src/aws.json", "src/aliyun.json"] {
        project.replace(program, " \"home\": true,", "");
        project.replace(program, "01234567", "12345678");
    }
    assert!(refusal(&project).contains("keep `resident_bucket = \"kept\"`"));

    project.build(&["--prune", "--force"]);
    assert!(project.modules().contains(&"residents-ap-northeast-1".to_owned()));
    project.build(&["--prune-stores", "--force"]);
    assert!(!project.modules().contains(&"residents-ap-northeast-1".to_owned()));
}

#[test]
fn a_workflow_without_a_home_function_gets_nothing_for_residents() {
    let project = ON_AWS.with_residents();
    for program in ["src/aws.json", "src/aliyun.json"] {
        project.replace(program, " \"home\": true,", "");
    }
    project.build(&[]);

    for (path, content) in crate::harness::files(&project.path("deploy")) {
        let is_document = path.extension().is_some_and(|end| end == "json");
        assert!(
            !is_document || !String::from_utf8_lossy(&content).contains("resident"),
            "{}",
            path.display()
        );
    }
}

#[test]
fn a_parent_can_only_erase_the_residents_of_its_child() {
    let project = Project::new();
    with_tides(&project, "aws");
    project.replace("src/aws.json", "\"app\":", r#""descendants": ["tides"], "app":"#);
    project.replace("src/tides.json", r#""function": "cut","#, r#""function": "cut", "home": true,"#);
    project.replace(SETTINGS, "[clouds.AWS]\n", &format!("[clouds.AWS]\n{RESIDENTS}"));
    project.build(&[]);

    let who_may = |action| ON_AWS.who_may(&project, action, "kept/0a.resident/1b");
    assert_eq!(who_may("GetObject"), ON_AWS.holders(&["functions-7777aaaa"], &[]));
    assert_eq!(
        who_may("DeleteObject"),
        ON_AWS.holders(&["functions-7777aaaa", "functions-01234567"], &["command"])
    );
}

#[test]
fn a_workflow_on_one_provider_gets_no_key_and_is_reached_by_none() {
    const KEY: &str = "ALIBABA_CLOUD_ACCESS_KEY_SECRET";
    let project = Project::new();
    with_tides(&project, "aws");
    project.replace("src/tides.json", "two-seas-????????-*", "tides-????????-*");

    // A sender on the other provider has to invoke the sweeper of its recipient.
    let sends = r#""other_sweepers": ["tides-????????-sweeper"], "app":"#;
    project.replace("src/aws.json", "\"app\":", sends);
    project.build(&[]);
    assert!(project.read("deploy/aws/key-policy.json").contains(":function:tides-????????-*"));

    project.replace("src/aws.json", sends, "\"app\":");
    project.build(&[]);
    assert!(!project.read("deploy/aws/key-policy.json").contains("tides"));
    assert!(project.read("deploy/aws/command-policy.json").contains("tides"));

    let variables = json!({ "environment": { KEY: "secret", "COLOUR": "red" } });
    let who_gets = |name| who_gets(&project, "aws", &variables, name);
    assert_eq!(who_gets(KEY), names(["01234567-cut", "01234567-join", "01234567-sweeper"]));
    assert!(who_gets("COLOUR").contains("7777aaaa-cut"));
}

#[test]
fn a_secret_goes_only_to_the_processes_that_run_its_function() {
    let variables = json!({ "function_secrets": { "VENDOR_KEY": "secret", "UNUSED": "secret" } });

    for home in [ON_AWS, ON_ALIYUN] {
        let project = home.project("");
        let section = format!("[clouds.{}.functions.cut]\nsecrets = ['VENDOR_KEY']\n", home.cloud);
        project.write(SETTINGS, &(project.read(SETTINGS) + &section));
        project.build(&[]);

        let who_gets = |name| who_gets(&project, home.top, &variables, name);
        assert_eq!([who_gets("VENDOR_KEY"), who_gets("UNUSED")], [names(["01234567-cut"]), names([])]);
        assert!(
            project.read(&format!("deploy/{}/main.tf.json", home.top)).contains("has the secret VENDOR_KEY")
        );
    }
}

#[test]
fn functions_that_share_a_process_need_the_same_secrets() {
    let with_secrets_for = |functions: &[&str]| {
        let project = Project::new();
        project.replace(
            "src/aws.json",
            r#""function": "join","#,
            r#""function": "join", "also_runs": ["cut"],"#,
        );

        for function in functions {
            let section = format!("[clouds.AWS.functions.{function}]\nsecrets = ['VENDOR_KEY']\n");
            project.write(SETTINGS, &(project.read(SETTINGS) + &section));
        }
        project
    };

    for (owner, other) in [("cut", "join"), ("join", "cut")] {
        let refusal = refusal(&with_secrets_for(&[owner]));
        let cause = format!("`{other}` could read the secret VENDOR_KEY of `{owner}`");
        assert!(refusal.contains(&cause) && refusal.contains("`isolate`"), "{refusal}");
    }
    with_secrets_for(&["cut", "join"]).build(&[]);
}

#[test]
fn a_secret_that_cannot_be_narrowed_is_refused() {
    let of_all =
        "[deploy]\nprovider = 'aws'\nregion = 'us-west-2'\nbucket = 'state'\naws.secrets = ['KEY']\n";

    for (name, cause) in
        [("KEY", "gives to all functions"), ("A=b", "no name"), ("JOINTLAMBDA_KEYS", "no name")]
    {
        let project = Project::new();
        let section = format!("[clouds.AWS.functions.cut]\nsecrets = ['{name}']\n");
        project.write(SETTINGS, &(project.read(SETTINGS) + &section + of_all));
        assert!(refusal(&project).contains(cause), "{name}");
    }
}

#[test]
fn entry_points_cannot_read_the_stored_secret_of_the_functions() {
    let project = ON_AWS.project("");
    project.build(&[]);

    let mut variables = json!({ "secret_arn": "of-the-user" });
    let readers = who_gets(&project, "aws", &variables, "JOINTLAMBDA_SECRET");
    assert!(readers.contains("01234567-cut") && readers.iter().all(|name| name.starts_with("01234567-")));

    // Neither a function nor its role names the other secret.
    variables["entry_secret_arns"] = json!({ ON_AWS.region: "only-keys" });
    for one in evaluate(&project, "aws", variables).resources {
        let other = if one.address.starts_with("module.functions-") { "only-keys" } else { "of-the-user" };
        assert!(!one.fields.to_string().contains(other), "{}", one.address);
    }

    let project = ON_ALIYUN.project("");
    project.build(&[]);
    let root = project.json("aliyun/main.tf.json");
    let passed = &root["module"]["http-two-seas-cn-hongkong"]["secret_arn"];
    assert_eq!(passed, "${lookup(var.entry_secret_arns, \"cn-hongkong\", \"\")}");

    let guard = root["resource"]["terraform_data"]["keys-for-entry-points"].to_string();
    assert!(guard.contains("AWS_SECRET_ACCESS_KEY into a second secret"), "{guard}");
}
