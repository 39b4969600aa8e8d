//! Container images: the folder that each is built from, and the functions that use it. The suite `images` builds one.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::Path,
};

use crate::{
    harness::{Project, SETTINGS, files},
    schema::check_all,
};

const OUT: &str = "deploy";

/// Checks that the Dockerfile of a folder copies only what is there, and starts a binary beside the Python files.
fn check_dockerfile(folder: &Path) -> String {
    let text = fs::read_to_string(folder.join("Dockerfile")).unwrap();
    let copies = text.lines().filter_map(|line| Some(line.strip_prefix("COPY ")?.rsplit_once(' ')?.0));
    let copied: Vec<_> = copies.flat_map(str::split_whitespace).collect();
    assert!(copied.iter().all(|path| folder.join(path).exists()) && copied.contains(&"python"), "{text}");
    let entry =
        text.lines().find_map(|line| line.strip_prefix("ENTRYPOINT [\"/workflow/")?.strip_suffix("\"]"));
    assert!(copied.contains(&entry.unwrap()), "{text}");
    std::process::Command::new(folder.join(entry.unwrap())).output().expect("it is executable");
    text
}

fn image_of(project: &Project, deployment: &str) -> String {
    let module = project.json(&format!("aws/{deployment}/main.tf.json"));
    module["resource"]["aws_lambda_function"]["cut"]["image_uri"].as_str().unwrap().to_owned()
}

#[test]
fn only_the_functions_with_the_key_get_an_image() {
    let project = Project::with_aliyun().with_python();
    for local in [".env", "__pycache__/model.pyc", "env/pyvenv.cfg", "env/lib/large.py"] {
        project.write(&format!("python/{local}"), "");
    }
    symlink("the lock of an editor", project.path("python/.#model.py")).unwrap();
    let next = project.build(&[])["next"].to_string();
    for (top, provider) in [("aws", "aws"), ("aliyun", "alicloud")] {
        check_all(&project.path(OUT).join(top), provider);
        let folder = project.path(OUT).join(top).join("01234567/image");
        let text = check_dockerfile(&folder);
        assert!(text.contains("FROM python:") && text.contains("-r requirements.txt"), "{text}");
        assert_eq!(files(&folder.join("python")).len(), 3);
    }

    let on_aws = &project.json("aws/01234567/main.tf.json")["resource"]["aws_lambda_function"];
    assert_eq!([&on_aws["cut"]["package_type"], &on_aws["join"]["package_type"]], ["Image", "Zip"]);
    let on_ali = &project.json("aliyun/01234567/main.tf.json")["resource"]["alicloud_fcv3_function"];
    assert!(on_ali["cut"].get("code").is_none() && on_ali["sweeper"].get("code").is_some());
    for image in [&on_aws["cut"]["image_uri"], &on_ali["cut"]["custom_container_config"][0]["image"]] {
        let tag = image.as_str().unwrap().rsplit_once(':').unwrap().1;
        assert!(next.contains(&format!("REPOSITORY:{tag} ")), "{next}");
    }
}

#[test]
fn each_deployment_keeps_its_own_image_until_it_is_pruned() {
    let project = Project::new().with_python();
    project.build(&[]);
    let first = image_of(&project, "01234567");
    project.build(&[]);
    assert_eq!(image_of(&project, "01234567"), first);

    fs::remove_file(project.path("python/parts/old.py")).unwrap();
    project.build(&[]);
    let second = image_of(&project, "01234567");
    let folder = project.path(OUT).join("aws/01234567");
    assert!(second != first && !folder.join("image/python/parts").exists());

    project.redeploy();
    project.build(&[]);
    assert!(image_of(&project, "01234567") == second && image_of(&project, "12345678") != second);
    check_dockerfile(&folder.join("image"));
    project.build(&["--prune", "--force"]);
    assert!(!folder.join("image").exists());
}

/// A registry in a file.
const DOCKER: &str = r#"#!/bin/sh
[ "$2" = imagetools ] && exec grep -qF "$4" pushed
echo "$*" >>pushed
"#;

#[test]
fn the_printed_command_pushes_an_image_only_once() {
    let project = Project::new().with_python();
    project.write("docker", DOCKER);
    fs::set_permissions(project.path("docker"), fs::Permissions::from_mode(0o755)).unwrap();

    let build_and_push = || {
        let next = project.build(&[])["next"].take();
        let push = next
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|line| line.as_str())
            .find(|line| line.contains("--push"));
        let mut shell = std::process::Command::new("sh");
        shell.args(["-ec", &format!("PATH=.:$PATH; {}", push.unwrap())]).current_dir(project.path(""));
        assert!(shell.output().unwrap().status.success());
        fs::read_to_string(project.path("pushed")).unwrap().lines().count()
    };
    assert_eq!([build_and_push(), build_and_push()], [1, 1]);

    project.write("python/model.py", "EDITED = True\n");
    assert_eq!(build_and_push(), 2);
}

#[test]
fn a_file_that_becomes_executable_makes_another_image() {
    let project = Project::new().with_python();
    project.build(&[]);
    let first = image_of(&project, "01234567");
    fs::set_permissions(project.path("python/model.py"), fs::Permissions::from_mode(0o700)).unwrap();
    project.build(&[]);
    let copy = fs::metadata(project.path(OUT).join("aws/01234567/image/python/model.py")).unwrap();
    assert_eq!(copy.permissions().mode() & 0o777, 0o755);
    assert_ne!(image_of(&project, "01234567"), first);
}

#[test]
fn workers_get_the_python_files_beside_their_binary() {
    let project = Project::with_server().with_python();
    let settings = "image.base = 'example.com/torch:2'\nclouds.AWS.database = 'postgres://db/runs'\nclouds.ALI.same_as = 'AWS'";
    project.set(settings);
    project.build(&[]);
    let folder = project.path(OUT).join("server/01234567");
    assert!(check_dockerfile(&folder).contains("\nFROM example.com/torch:2\n"));

    let manifest = || fs::read_to_string(folder.join("kubernetes.yaml")).unwrap();
    let before = manifest();
    assert!(before.contains("2560Mi"), "`cut` keeps its memory while `join` runs: {before}");
    project.write("python/requirements.txt", "-r base.txt\n");
    project.build(&[]);
    let text = check_dockerfile(&folder);
    assert!(text.find("COPY python ") < text.find("pip install"), "{text}");
    assert_ne!(manifest(), before);

    fs::remove_dir_all(project.path("python")).unwrap();
    assert!(project.build(&[])["notes"].to_string().contains("no folder `python`"));
}

#[test]
fn what_an_image_cannot_have_is_named() {
    let project = Project::new().with_python();
    project.build(&[]);
    let settings = project.read(SETTINGS);
    let refused = |more: &str, expected: &str| {
        project.write(SETTINGS, &format!("{settings}\n{more}\n"));
        let ran = project.run(&["build", "--profile", "dev"]);
        assert!(ran.error().contains(expected), "{ran:?}");
    };
    refused("[image]\nbase = \"python\\nRUN true\"", "`base` of `[image]`");
    refused(
        "[clouds.AWS.functions.cut]\nlayers = ['arn:aws:lambda:ap-northeast-1:1:layer:l:3']",
        "has layers",
    );
    fs::File::create(project.path("python/weights")).unwrap().set_len(300 << 20).unwrap();
    refused("", "has over 256 MB");
}
