//! Stages that put a cloud on another provider or in another region, and the bucket for residents.

use std::fs;

use crate::harness::{Project, SETTINGS, files};

const OF_CN: &str = "jointlambda.cn.toml";
/// The source has `AWS` in ap-northeast-1, and `ALI` in cn-hongkong.
const SWAP: [&str; 6] =
    ["--stage", "cn", "--cloud", "AWS=aliyun:cn-shanghai", "--cloud", "ALI=aws:eu-central-1"];

/// A package with a binary for each provider, either of which can run all functions.
fn on_both() -> Project {
    let project = Project::with_aliyun();
    let described =
        project.read("src/aws.json").replace("\"provider\": \"aws\",\n", "\"provider\": \"aliyun\",\n");
    project.write("src/aliyun.json", &described);
    project
}

fn settings(project: &Project, file: &str) -> toml::Table {
    project.read(file).parse().unwrap()
}

/// The text of all Terraform below a folder.
fn terraform(project: &Project, folder: &str) -> String {
    let documents =
        files(&project.path(folder)).into_iter().filter(|(path, _)| path.ends_with("main.tf.json"));
    documents.map(|(_, content)| String::from_utf8(content).unwrap()).collect()
}

fn refusal(project: &Project, args: &[&str]) -> String {
    let ran = project.run(&[&["init"], args].concat());
    assert_eq!(ran.code, Some(2), "{ran:?}");
    ran.stderr
}

#[test]
fn dev_refuses_a_stage_without_a_file_before_it_installs_anything() {
    let ran = Project::new().run(&["dev", "--stage", "stagign", "--port", "0"]);
    assert!(ran.error().contains("jointlambda.stagign.toml does not exist"), "{ran:?}");
    assert!(ran.stderr.contains("init --stage stagign") && !ran.stderr.contains("ministack"), "{ran:?}");
}

#[test]
fn a_misspelt_stage_gets_the_name_of_the_stage_that_exists() {
    let project = Project::new();
    let printed = project.init(&["--stage", "staging"]);
    assert!(printed.contains("`cargo jointlambda dev --stage staging` on emulators"), "{printed}");

    for command in ["dev", "build"] {
        let ran = project.run(&[command, "--stage", "stagign"]);
        assert!(ran.stderr.contains("did you mean `--stage staging`?"), "{ran:?}");
    }
}

#[test]
fn a_stage_has_its_functions_its_stores_and_its_state_at_its_own_places() {
    let project = on_both();
    project.init(&SWAP);

    let written = settings(&project, OF_CN);
    assert_eq!(written["deploy"]["provider"].as_str(), Some("aliyun"));
    assert_eq!(written["deploy"]["region"].as_str(), Some("cn-shanghai"));
    assert!(written["clouds"]["AWS"]["table"].as_str().unwrap().ends_with("/two_seas_cn"));

    project.build(&["--stage", "cn"]);
    let [on_aws, on_aliyun] = ["aws", "aliyun"].map(|root| terraform(&project, &format!("deploy-cn/{root}")));
    assert!(on_aliyun.contains("two-seas-01234567-join"), "the function of the home has moved with it");
    assert!(on_aliyun.contains(r#""JOINTLAMBDA_REGION": "cn-shanghai""#), "{on_aliyun}");
    assert!(
        on_aws.contains(r#""JOINTLAMBDA_PROVIDER": "aws""#)
            && !on_aws.contains(r#""JOINTLAMBDA_FUNCTION": "join""#)
    );
    assert!(
        !on_aws.contains("functions-01234567-ap-northeast-1")
            && on_aws.contains("functions-01234567-eu-central-1")
    );

    // The functions of a cloud that stays get no further variable.
    project.init(&["--stage", "dev"]);
    project.build(&["--stage", "dev"]);
    assert!(!terraform(&project, "deploy-dev").contains("JOINTLAMBDA_REGION"));
}

#[test]
fn a_binary_that_only_a_stage_needs_does_not_disturb_the_others() {
    let project = on_both();
    project.move_to_virginia();
    project.replace(
        "src/aliyun.json",
        r#""aliyun", "region": "cn-hongkong""#,
        r#""aws", "region": "us-east-1""#,
    );
    project.write(SETTINGS, &format!("{}[build]\narchitecture = 'x86_64'\n", project.read(SETTINGS)));

    project.build(&[]);
    assert!(!project.path("deploy/aliyun").exists());

    project.init(&[
        "--stage",
        "cn",
        "--cloud",
        "AWS=aliyun:cn-shanghai",
        "--cloud",
        "ALI=aliyun:cn-hongkong",
    ]);
    assert_eq!(settings(&project, OF_CN)["build"]["runtime"].as_str(), Some("custom.debian11"));
    project.build(&["--stage", "cn"]);
    assert!(project.path("deploy-cn/aliyun").exists() && !project.path("deploy-cn/aws").exists());
}

#[test]
fn variables_follow_their_functions_and_what_names_the_old_place_stays_behind() {
    let project = on_both();
    project.set(
        "[clouds.AWS]\ntable = 'rows'\nbucket = 'objects'\nqualifier = 'live'\n\
         functions.join = { layers = ['arn:aws:lambda:ap-northeast-1:111122223333:layer:fonts:1'], secrets = ['OF_JOIN'] }\n\
         [deploy]\nprovider = 'aws'\nregion = 'ap-northeast-1'\nbucket = 'seas-state'\n\
         aliyun.secrets = ['SCORER']\n\
         [deploy.aws]\nsecrets = ['REGISTRY']\nenvironment.MODE = 'strict'\ntracing = 'Active'\n\
         alarm_arns = ['arn:aws:sns:ap-northeast-1:111122223333:pager']\n",
    );
    let printed = project.init(&SWAP);

    let expected: toml::Table = "aws = { secrets = ['SCORER'], tracing = 'Active' }\n\
                                 aliyun = { secrets = ['REGISTRY'], environment.MODE = 'strict' }\n\
                                 join.secrets = ['OF_JOIN']"
        .parse()
        .unwrap();
    let written = settings(&project, OF_CN);
    assert_eq!(
        [&written["deploy"]["aws"], &written["deploy"]["aliyun"]],
        [&expected["aws"], &expected["aliyun"]]
    );
    assert_eq!(written["clouds"]["AWS"]["functions"]["join"], expected["join"]);

    for option in ["AWS.qualifier", "join.layers", "aws.alarm_arns", "aws.tracing"] {
        assert!(printed.contains(option), "{printed}");
    }
    assert!(project.init(&["--stage", "cn"]).contains("has all names already"));
}

#[test]
fn a_place_that_cannot_be_leaves_no_file() {
    let project = on_both();
    for (cloud, why) in [
        ("AWS", "write NAME=PROVIDER:REGION"),
        ("HOME=aws:eu-central-1", "no cloud `HOME`\nhint: name one of `AWS`"),
        ("AWS=aliyum:cn-shanghai", "did you mean `aliyun`?"),
        ("AWS=aliyun:cn-shanghi", "did you mean `cn-shanghai`?"),
        ("AWS=server:office", "give its section a `database`"),
        ("AWS=aliyun:cn-hongkong", "are both in Alibaba Cloud cn-hongkong"),
    ] {
        let refusal = refusal(&project, &["--stage", "cn", "--cloud", cloud]);
        assert!(refusal.contains(why), "{refusal}");
    }
    assert!(refusal(&project, &[&SWAP[..], &SWAP[2..4]].concat()).contains("names `AWS` twice"));
    assert!(refusal(&project, &SWAP[2..]).contains("add `--stage NAME`"));

    fs::remove_file(project.path("src/bin/two-seas-aliyun.rs")).unwrap();
    assert!(refusal(&project, &SWAP).contains("add src/bin/two-seas-aliyun.rs"));
    assert!(!project.path(OF_CN).exists());
}

#[test]
fn a_stage_with_names_keeps_its_places() {
    let project = on_both();
    project.init(&SWAP);
    let before = project.read(OF_CN);

    project.init(&SWAP);
    let refusal = refusal(&project, &["--stage", "cn", "--cloud", "AWS=aliyun:cn-beijing"]);
    assert!(refusal.contains("has the stores of `AWS` in aliyun:cn-shanghai already"), "{refusal}");
    assert_eq!(project.read(OF_CN), before);

    fs::remove_file(project.path("src/bin/two-seas-aliyun.rs")).unwrap();
    assert!(
        project
            .run(&["build", "--profile", "dev", "--stage", "cn"])
            .error()
            .contains("no binary for Alibaba Cloud")
    );
}

#[test]
fn the_home_gets_a_bucket_for_residents_once_a_function_needs_one() {
    let project = on_both();
    project.init(&[]);
    project.init(&SWAP);
    assert!(!project.read(SETTINGS).contains("resident_bucket"));

    for described in ["src/aws.json", "src/aliyun.json"] {
        project.replace(described, r#""function": "join","#, r#""function": "join", "home": true,"#);
    }
    let ran = project.run(&["build", "--profile", "dev", "--stage", "cn"]);
    assert!(
        ran.error().contains("no `resident_bucket`") && ran.error().contains("init --stage cn"),
        "{ran:?}"
    );

    project.init(&[]);
    project.init(&["--stage", "cn"]);
    let [own, of_cn] = [SETTINGS, OF_CN].map(|file| settings(&project, file)["clouds"].clone());
    assert_ne!(own["AWS"]["resident_bucket"], of_cn["AWS"]["resident_bucket"]);
    assert_eq!([own["ALI"].get("resident_bucket"), of_cn["ALI"].get("resident_bucket")], [None, None]);
}
