//! Types the commands of the quickstart with the real cargo, from the installation to the removal of the deployment.

use std::{fs, path::Path};

use jointlambda_test_support::{WORKSPACE, shell::Shell};
use tokio::task::block_in_place;

use super::{Accounts, Checkout, machine::Machine};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_package_follows_the_quickstart_through_an_outage_to_both_clouds() {
    let page = fs::read_to_string(Path::new(WORKSPACE).join("docs/start/quickstart.md")).unwrap();
    let blocks: Vec<_> = page.split("```").filter(|block| block.starts_with("console")).collect();
    let [create, dev, run, outage, recovery, deploy, destroy] = blocks[..] else {
        panic!("the page has other blocks than this test knows: {blocks:#?}");
    };

    let machine = Machine::new();
    let accounts = Accounts::new().await;
    let folder = accounts.executions.folder();
    let package = Checkout { accounts: &accounts, folder: folder.join("orders") };
    let mut shell = Shell::start(machine.bash(&accounts, folder));

    block_in_place(|| {
        shell.run(&format!("git clone --quiet '{}' && cd jointlambda", machine.repository()), Vec::new());
        shell.follow(create);
        // The package gets the versions of dependencies that the workspace is tested with.
        shell.run("cp ../jointlambda/Cargo.lock .", Vec::new());

        // A background job stands for the reader's first terminal.
        shell.follow(&dev.replace("jointlambda dev\n", "jointlambda dev &\n"));
        for block in [run, outage, recovery] {
            shell.follow(block);
        }
        shell.run("kill -INT $! && wait $!", Vec::new());

        package.adapt_to_emulators("jointlambda.toml");
        shell.run("pip install --quiet cargo-zigbuild", Vec::new());
        shell.follow(&deploy.replace("jointlambda deploy\n", "jointlambda deploy <<< yes\n"));
    });
    assert!(accounts.ali.functions().await.iter().any(|name| name.contains("price")));

    block_in_place(|| shell.follow(&destroy.replace("--stores\n", "--stores <<< yes\n")));
    let left = accounts.contents().await;
    assert!(left.iter().all(|name| *name == package.state_bucket()), "{left:?}");
}
