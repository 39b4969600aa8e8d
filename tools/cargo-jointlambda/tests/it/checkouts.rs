//! Every checkout of a package builds the same deployment, and git takes no secret.

use std::{fs, process::Command};

use crate::harness::Project;

const COPY: &str = "deploy/jointlambda.toml";

/// Builds into `deploy`, and returns the notes.
fn build(project: &Project) -> String {
    project.build(&["--out", "deploy"])["notes"].to_string()
}

fn git(project: &Project, args: &[&str]) -> String {
    let output = Command::new("git").args(args).current_dir(project.path("")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_checkout_at_another_path_gets_the_same_names() {
    for (flags, file) in [(&[][..], "jointlambda.toml"), (&["--stage", "dev"], "jointlambda.dev.toml")] {
        let flags = [flags, &["--out", "deploy"]].concat();
        let first = Project::new();
        let notes = first.build(&flags)["notes"].to_string();
        assert!(notes.contains(&format!("the names of the stores go into {file}: commit")), "{notes}");

        let second = Project::new();
        second.write(file, &first.read(file));
        let notes = second.build(&flags)["notes"].to_string();

        assert_eq!(second.read(COPY), first.read(COPY));
        assert!(!notes.contains("commit"), "{notes}");
    }
}

#[test]
fn a_stage_inherits_nothing_and_keeps_to_its_file_without_the_flag() {
    let project = Project::new();
    project.write("jointlambda.toml", "retention = \"30d\"\n");

    project.build(&["--stage", "dev", "--out", "deploy"]);
    project.replace("jointlambda.dev.toml", "[clouds.AWS]\n", "[clouds.AWS]\nqualifier = \"live\"\n");
    build(&project);

    assert_eq!(project.read("jointlambda.toml"), "retention = \"30d\"\n");
    assert!(project.read(COPY).contains("live") && !project.read(COPY).contains("retention"));
}

#[test]
fn the_names_in_the_folder_of_an_earlier_release_move_into_the_package() {
    const OWN: &str = "# Ours.\ndeltas = true\n";
    let settings = format!("{OWN}\n[clouds.AWS]\ntable = \"deployed\"\nbucket = \"deployed\"\n");
    let project = Project::new();
    project.write("jointlambda.toml", OWN);
    project.write(COPY, &settings);

    let notes = project.build(&["--out", "deploy", "--dry-run"])["notes"].to_string();
    assert_eq!(project.read("jointlambda.toml"), OWN, "{notes}");

    build(&project);
    assert!(project.read("jointlambda.toml").starts_with(&settings));
    assert_eq!(project.read("jointlambda.toml"), project.read(COPY));
}

#[test]
fn an_edited_copy_counts_until_it_is_copied_into_the_package() {
    let project = Project::new();
    build(&project);
    let of_package = project.read("jointlambda.toml");

    project.write(COPY, &format!("retention = \"30d\"\n{of_package}"));
    for _ in 0..2 {
        let notes = build(&project);
        assert!(notes.contains("copy deploy/jointlambda.toml over jointlambda.toml"), "{notes}");
        assert!(project.read(COPY).contains("30d"));
        assert_eq!(project.read("jointlambda.toml"), of_package);
    }

    project.write("jointlambda.toml", &project.read(COPY));
    assert!(!build(&project).contains("commit"));

    project.replace("jointlambda.toml", "30d", "40d");
    build(&project);
    assert!(project.read(COPY).contains("40d"));
}

#[test]
fn names_that_only_the_output_folder_has_are_not_made_up_again() {
    let project = Project::new();
    project.write("jointlambda.toml", "deltas = true\n");
    project.build(&["--out", "deploy", "--bucket", "AWS=deployed"]);
    build(&project);

    // Somebody has committed the folder, but not the names.
    project.write("jointlambda.toml", "deltas = true\n");
    build(&project);

    assert!(project.read("jointlambda.toml").contains("bucket = \"deployed\""));
}

#[test]
fn folders_with_different_buckets_keep_them() {
    let project = Project::new();
    for name in ["test", "prod"] {
        project.build(&["--out", name, "--bucket", &format!("AWS={name}")]);
    }

    // The first build without the flag gives the package its names.
    project.build(&["--out", "test"]);
    let notes = project.build(&["--out", "prod"])["notes"].to_string();

    assert!(notes.contains("names other stores") && !notes.contains("copy"), "{notes}");
    assert!(project.read("prod/jointlambda.toml").contains("bucket = \"prod\""));
}

#[test]
fn the_workflows_of_one_package_do_not_get_each_others_stores() {
    let project = Project::new();
    project.write("src/bin/other-aws.rs", &project.read("src/bin/two-seas-aws.rs"));

    project.build(&["--out", "deploy", "--bin", "two-seas"]);

    assert!(!project.path("jointlambda.toml").exists());
}

#[test]
fn a_folder_elsewhere_keeps_its_own_settings_to_itself() {
    let project = Project::new();
    let elsewhere = tempfile::tempdir().unwrap();
    fs::write(elsewhere.path().join("jointlambda.toml"), "retention = \"30d\"\n").unwrap();

    project.build(&["--out", elsewhere.path().to_str().unwrap()]);

    assert!(!project.path("jointlambda.toml").exists());
}

#[test]
fn git_takes_the_record_of_versions_and_no_secret() {
    let project = Project::new();
    project.write("deploy/.gitignore", "mine");
    build(&project);
    build(&project);

    let secrets = [
        "terraform.tfstate",
        "terraform.tfstate.backup",
        "terraform.tfstate.d/staging/terraform.tfstate",
        "keys.auto.tfvars",
        "keys.tfvars.json",
        "release.tfplan",
        ".terraform/terraform.tfstate",
        "mine",
    ];
    secrets.iter().for_each(|file| project.write(&format!("deploy/aws/{file}"), "a secret"));

    git(&project, &["init", "--quiet"]);
    git(&project, &["add", "deploy"]);
    let added = git(&project, &["ls-files"]);

    assert!(added.contains("deploy/aws/01234567/deployment.json"), "{added}");
    assert!(added.lines().all(|file| fs::read(project.path(file)).unwrap() != b"a secret"), "{added}");
}
