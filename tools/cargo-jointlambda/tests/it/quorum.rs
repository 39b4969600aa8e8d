//! `build` with `[quorum]`: from one table to a quorum, and then to its next generation.

use serde_json::Value;

use crate::{
    harness::{Project, SETTINGS},
    schema::check_all,
};

const OUT: &str = "deploy";
const CLOUDS: &str =
    "clouds.AWS = { table = 'tab', bucket = 'bkt' }\nclouds.ALI = { table = 'ins/tab', bucket = 'cup' }\n";
const QUORUM: &str =
    "quorum.stores = ['AWS', 'ALI', 'SPARE']\nstores.SPARE.database = 'postgres://db/spare'\n";

#[test]
fn each_generation_gets_its_own_stores_beside_the_earlier_ones() {
    let project = Project::with_aliyun();
    let in_both = |from: &str, to: &str| {
        ["aws", "aliyun"].map(|provider| project.replace(&format!("src/{provider}.json"), from, to))
    };
    project.write(SETTINGS, CLOUDS);
    project.build(&[]);
    project.write(SETTINGS, &format!("{CLOUDS}{QUORUM}"));
    in_both("01234567", "aaaa1111");
    assert!(project.run(&["build", "--profile", "dev"]).error().contains("where the spare `SPARE` is"));
    in_both("[\"aws\", \"aliyun\"]", "[\"aws\", \"aliyun\", \"server\"]");
    let notes = project.build(&[])["notes"].to_string();
    assert!(notes.contains("`quorum init`") && notes.contains("a run waits at `join`"), "{notes}");
    project.replace(SETTINGS, "quorum.stores", "quorum.generation = 2\nquorum.stores");
    in_both("aaaa1111", "bbbb2222");
    project.build(&[]);

    let stores = |root: &Value, key: &str| -> Vec<Value> {
        let modules = root["module"].as_object().unwrap().iter();
        modules.filter(|(name, _)| name.starts_with("store-")).map(|(_, call)| call[key].clone()).collect()
    };
    let (aws, ali) = (project.json("aws/main.tf.json"), project.json("aliyun/main.tf.json"));
    assert_eq!(stores(&aws, "table"), ["tab", "tab-q1", "tab-q2"]);
    assert_eq!(stores(&ali, "instance"), ["ins", "insq1", "insq2"]);
    let tables = &aws["module"]["functions-bbbb2222-ap-northeast-1"]["table_arns"];
    assert_eq!(tables.as_array().unwrap(), &["${module.store-ap-northeast-1-bbbb2222.table_arn}"]);
    let policy = project.json("aliyun/bbbb2222/main.tf.json")["resource"]["alicloud_ram_policy"].to_string();
    assert!(
        policy.contains("instance/insq2/")
            && policy.contains(":cup-q2/*")
            && !policy.contains("instance/ins/"),
        "{policy}"
    );
    let functions = project.json("aws/bbbb2222/main.tf.json");
    let told = &functions["locals"]["environment"]["cut"];
    assert!(told["JOINTLAMBDA_TABLE"] == "tab" && told["JOINTLAMBDA_QUORUM"].is_string(), "{told}");
    assert!(functions["resource"]["aws_cloudwatch_metric_alarm"]["store-down"].is_object());
    let file = jointlambda_settings::File::read(&project.read(SETTINGS)).unwrap();
    assert_eq!(file.moved_from.iter().map(|old| old.generation).collect::<Vec<_>>(), [None, Some(1)]);
    for (folder, provider) in [("aws", "aws"), ("aliyun", "alicloud")] {
        check_all(&project.path(OUT).join(folder), provider);
    }
}
