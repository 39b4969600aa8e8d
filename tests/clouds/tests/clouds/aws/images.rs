//! `doctor` asks a function with an image whether it starts. The emulator runs the image's binary without its container.

use std::fs;

use jointlambda_cloud_tests::{Account as _, AwsAccount, Deploy, imaged::Imaged, processes::output};
use jointlambda_test_support::eventually;
use tokio::task::block_in_place;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_names_the_module_that_an_image_lacks_until_it_has_it() {
    let account = AwsAccount::start().await;
    let folder = account.executions().folder();
    account.deploy::<Imaged>(Deploy::with([("PYTHONPATH", folder.display().to_string())])).await;

    let settings = folder.join("jointlambda.toml");
    fs::write(&settings, format!("[clouds.AWS]\n{}", account.section())).unwrap();
    let mut doctor = crate::command_of::<Imaged>();
    doctor.args(["doctor", "--target", "clouds", "--settings"]).arg(settings);
    doctor.envs([("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")]);

    let mut says = |parts: &[&str]| {
        let (_, said, _) = block_in_place(|| output(&mut doctor));
        let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
        if said.lines().any(has_all) { Ok(()) } else { Err(said) }
    };

    let problem = ["PROBLEM", "the image of `infer` on AWS does not start", "No module named 'model'"];
    eventually("the problem", async || says(&problem)).await;

    fs::write(folder.join("model.py"), "def infer(): return 1").unwrap();
    eventually("its end", async || says(&["the image of `infer` on AWS starts"])).await;

    // An `apply` that replaces a function may fail after it has deleted that.
    account
        .lambda()
        .delete_function()
        .function_name(account.names::<Imaged>().of("infer"))
        .send()
        .await
        .unwrap();
    eventually("its absence", async || says(&["PROBLEM", "`infer` on AWS", "there is no function"])).await;
}
