//! Deploys and runs the examples on one account of AWS, as a user does: `cargo jointlambda` packages them,
//! Terraform deploys them, and their own commands run them.

use std::{fs, thread};

use jointlambda_cloud_tests::processes::output;
use jointlambda_test_support::emulator::Emulator;
use jointlambda_test_support::terraform::{OLDEST_AWS, Terraform};

use crate::examples::{EXAMPLES, Example, REGION};

fn deploy_run_and_destroy(example: &Example, emulator: &Emulator) {
    let (name, out) = (example.name, emulator.folder().join(example.name));
    let alias = if name == "iot-pipeline" { "qualifier = 'live'" } else { "" };
    let settings = format!(
        "[clouds.ALI]\nsame_as = 'AWS'\n[clouds.AWS]\nprovider = 'aws'\nregion = '{REGION}'\n\
         table = '{name}'\nbucket = '{name}-objects'\n{alias}\n"
    );
    example.build("aws", &out, &settings);
    // The emulator speaks plain HTTP, but enforces bucket policies.
    let root = Terraform::new(&out.join("aws"), Some(OLDEST_AWS)).with("TF_VAR_https_only", "false");
    let root = root.with("AWS_ENDPOINT_URL", &emulator.url).with("TF_VAR_keep_data", "false");
    root.ok(&["init"]);
    root.ok(&["apply", "-auto-approve"]);

    // The keys are in a profile, as users have them.
    let keys = out.join("credentials");
    fs::write(&keys, "[mine]\naws_access_key_id = test\naws_secret_access_key = test\n").unwrap();
    example.run_and_look("aws", &out, "monday", |args| {
        let mut command = example.command();
        command.env_remove("AWS_ACCESS_KEY_ID").env_remove("AWS_SECRET_ACCESS_KEY");
        command.env("AWS_PROFILE", "mine").env("AWS_SHARED_CREDENTIALS_FILE", &keys);
        let (code, stdout, stderr) = output(command.args(args).env("AWS_ENDPOINT_URL", &emulator.url));
        assert_eq!(code, Some(0), "{name} {args:?}: {stdout}{stderr}");
        stdout
    });

    let plan = root.run(&["plan", "-detailed-exitcode"]);
    let said = String::from_utf8_lossy(&plan.stdout);
    assert_eq!(plan.status.code(), Some(0), "{name}: a second plan is empty: {said}");
    let destroyed = root.ok(&["destroy", "-auto-approve"]);
    assert!(destroyed.contains("Destroy complete!"), "{destroyed}");
}

#[test]
fn all_examples_run_on_one_account() {
    // The emulator checks the roles that Terraform creates.
    let emulator = Emulator::ministack(&[("AUTH", "true")]);
    // Nearly all of the time is the provider's, which waits for eventual consistency.
    thread::scope(|scope| {
        for example in &EXAMPLES {
            scope.spawn(|| deploy_run_and_destroy(example, &emulator));
        }
    });
}
