//! Layers, mounts and disks of single functions.

use serde_json::json;

use crate::{
    harness::{Project, SETTINGS},
    schema::check_all,
};

const LAYER: &str = "arn:aws:lambda:ap-northeast-1:111122223333:layer:ffmpeg:3";
const EFS: &str = "arn:aws:elasticfilesystem:ap-northeast-1:111122223333:access-point/fsap-0123456789abcdef0";

/// A project in which the processes of `cut` also run `join`, and a function that adds to its settings.
fn fused(project: &Project) -> impl Fn(&str) {
    project.replace("src/aws.json", r#""function": "cut","#, r#""function": "cut", "also_runs": ["join"],"#);
    project.build(&[]);
    let settings = project.read(SETTINGS);
    move |more| project.write(SETTINGS, &format!("{settings}\n{more}\n"))
}

#[test]
fn they_reach_each_process_of_a_function_in_each_release() {
    let project = Project::with_aliyun();
    fused(&project)(&format!(
        "[clouds.AWS.functions.join]\nlayers = ['{LAYER}']\ndisk = 2048\nmounts = {{ '/mnt/models' = '{EFS}' }}\n\
         [clouds.ALI.functions.cut]\nlayers = ['acs:fc:cn-hongkong:official:layers/ffmpeg/versions/1']\ndisk = 10240\n\
         mounts = {{ '/mnt/models' = 'nas.example.com:/models' }}"
    ));
    for program in ["src/aws.json", "src/aliyun.json"] {
        project.replace(program, "01234567", "12345678");
    }
    project.build(&[]);
    for (top, provider) in [("aws", "aws"), ("aliyun", "alicloud")] {
        check_all(&project.path("deploy").join(top), provider);
    }
    let module = project.json("aws/12345678/main.tf.json");
    let functions = &module["resource"]["aws_lambda_function"];
    for function in [&functions["cut"], &functions["join"]] {
        assert_eq!(
            (&function["layers"], &function["ephemeral_storage"][0]["size"]),
            (&json!([LAYER]), &json!(2048))
        );
        assert_eq!(
            function["file_system_config"],
            json!([{ "arn": EFS, "local_mount_path": "/mnt/models" }])
        );
    }
    assert!(functions["sweeper"].get("layers").is_none() && !module["locals"].to_string().contains("ffmpeg"));
    let cut = &project.json("aliyun/12345678/main.tf.json")["resource"]["alicloud_fcv3_function"]["cut"];
    assert_eq!(
        (&cut["disk_size"], &cut["nas_config"][0]["mount_points"][0]["mount_dir"]),
        (&json!(10240), &json!("/mnt/models"))
    );
}

#[test]
fn what_a_platform_would_refuse_is_named() {
    let project = Project::with_aliyun();
    let add = fused(&project);
    let mount = |function: &str, folder: &str| {
        format!("[clouds.AWS.functions.{function}]\nmounts = {{ '{folder}' = '{EFS}' }}\n")
    };
    for (written, expected) in [
        ("[clouds.AWS.functions.joim]".to_owned(), "did you mean `join`?"),
        ("[clouds.ALI.functions.join]".to_owned(), "no such function runs there"),
        ("[clouds.AWS.functions.join]\ndisk = 100".to_owned(), "write 512 to 10240"),
        ("[clouds.ALI.functions.cut]\ndisk = 2048".to_owned(), "write 512 or 10240"),
        ("[clouds.AWS.functions.join]\nlayer = []".to_owned(), "unknown field `layer`"),
        (format!("[clouds.ALI.functions.cut]\nlayers = ['{LAYER}']"), "a layer's version in cn-hongkong"),
        (
            format!("[clouds.AWS.functions.join]\nlayers = ['{}']", LAYER.trim_end_matches(":3")),
            "a layer's version",
        ),
        (
            format!("[clouds.AWS.functions.join]\nlayers = ['{LAYER}', '{LAYER}0']"),
            "another version of that layer",
        ),
        (mount("join", "/mnt/a/b"), "at a folder in `/mnt/`"),
        (mount("join", "/models"), "at a folder in `/mnt/`"),
        (mount("join", "/mnt/a") + &mount("cut", "/mnt/b"), "write `isolate`"),
    ] {
        add(&written);
        let ran = project.run(&["build", "--profile", "dev"]);
        assert!(ran.error().contains(expected), "{written}: {}", ran.error());
    }
}

#[test]
fn they_may_be_the_first_settings_of_a_package_whose_later_edits_count() {
    let project = Project::new();
    project.write(SETTINGS, "[build]\n[clouds.AWS.functions.join]\ndisk = 2048\n");
    project.init(&[]);
    project.build(&[]);
    let join = &project.json("aws/01234567/main.tf.json")["resource"]["aws_lambda_function"]["join"];
    assert_eq!(join["ephemeral_storage"][0]["size"], 2048);

    project.replace("jointlambda.toml", "2048", "4096");
    project.build(&[]);
    let join = &project.json("aws/01234567/main.tf.json")["resource"]["aws_lambda_function"]["join"];
    assert_eq!(join["ephemeral_storage"][0]["size"], 4096);
}
