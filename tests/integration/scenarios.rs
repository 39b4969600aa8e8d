//! The scenarios of every backend, on embedded clouds, and the guide's table of them.

use std::{collections::BTreeSet, fs};

use futures_util::future::join_all;
use jointlambda::{Client, CloudConfig, Embedded, Keys, Options, Workflow, http::Api};
use jointlambda_local::{LocalClouds, embedded::add_children};
use jointlambda_quorum::Quorum;
use jointlambda_runtime::{
    Runtime, sweep_all,
    untyped::{AnyWorkflow, Untyped},
};
use jointlambda_verify::{
    JlVerify, JlVerifyTick, On,
    scenarios::{Events, SCENARIOS, SWEEP, Target, Url, WITHOUT_SCENARIO},
};

use self::application::Application;
use crate::structure::workspace;

#[jointlambda::workflow_mod]
mod application {
    use jointlambda::{Object, child, prelude::*};
    use jointlambda_verify::{Case, JlVerify, JlVerifyTrip, JlVerifyUpload, On};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Embedded clouds serve one workflow with its descendants. This one never runs.
    #[workflow(home = AWS)]
    pub(super) async fn application() {
        child::<JlVerify>((On::Aws, Case::Sleep)).await;
        child::<JlVerifyTrip>(()).await;
        child::<JlVerifyUpload>(Object::new("", "", 0, "")).await;
    }
}

/// The application of a client, with the schedule of `ticks`.
fn target(client: &Client<Application>, ticks: Client<JlVerifyTick>) -> Target {
    fn relative<W: Workflow>(client: &Client<Application>) -> Client<W> {
        client.cast::<Untyped>().for_workflow(W::definition().name).cast()
    }

    let keys: Keys = Keys::secret_from(b"one").parse().unwrap();
    let api = Api::of(&relative::<JlVerify>(client), keys.clone()).unwrap();
    Target {
        main: relative(client),
        ticks,
        trips: relative(client),
        undos: relative(client),
        uploads: relative(client),
        events: Events::in_process(&relative(client)),
        url: Some(Url::in_process(api, &keys)),
        clouds: vec![On::Aws, On::Aliyun],
    }
}

#[tokio::test(start_paused = true)]
async fn all_pass_on_embedded_clouds() {
    let options = Options::default();
    let clouds = Embedded::<Application>::new(Embedded::<Application>::config(), options).unwrap();
    let clock = Embedded::<JlVerifyTick>::in_memory();

    let target = target(clouds.client(), clock.client().clone());
    tokio::select! {
        () = target.assert_all_pass() => {}
        never = clock.run_schedule() => match never {},
    }
}

#[tokio::test(start_paused = true)]
async fn all_pass_on_a_quorum() {
    let mut config = Embedded::<Application>::config();
    add_children(AnyWorkflow::of::<Application>(), &mut config);
    config.clouds.push(CloudConfig::aws("SPARE"));
    let clouds = LocalClouds::new(config).unwrap();
    let quorum = Quorum::new("quorum", clouds.backends().try_into().unwrap(), None);
    quorum.init().await.unwrap();

    let backends = quorum.behind(&clouds.backends()[..2]);
    let runtime = Runtime::new::<Application>(backends.clone(), Options::default());
    (0..2).for_each(|cloud| clouds.serve(cloud, runtime.clone().on(cloud).with_children()));

    let family = runtime.family();
    let sweeps = async {
        loop {
            tokio::time::sleep(SWEEP).await;
            join_all(family.iter().map(Runtime::start_due_ticks)).await;
            sweep_all(&family, SWEEP, None).await.unwrap();
        }
    };

    let ticks = Client::new(backends.clone(), Options::default());
    let target = target(&Client::new(backends, Options::default()), ticks);
    tokio::select! {
        () = target.assert_all_pass() => {}
        () = sweeps => {}
    }
}

#[test]
fn the_table_of_backends_says_which_features_the_scenarios_try() {
    let text = fs::read_to_string(workspace().join("docs/reference/limits.md")).unwrap();
    let section = text.split_once("## Features by backend").unwrap().1.split_once("\n## ").unwrap().0;
    let links_of = |is_tried: bool| -> Vec<&str> {
        let rows = section.lines().filter(|line| line.starts_with("| ["));
        let rows = rows.filter(|row| row.ends_with("| ✓ | ✓ | ✓ | ✓ |") == is_tried);
        rows.map(|row| row.split_once("](../").unwrap().1.split_once(')').unwrap().0).collect()
    };

    let tried = BTreeSet::from_iter(SCENARIOS.iter().map(|scenario| scenario.page));
    let ticked = links_of(true).into_iter().map(|link| link.split_once(".md").unwrap().0);
    assert_eq!(BTreeSet::from_iter(ticked), tried);

    // A page with scenarios may have a section without one, so the anchor counts here.
    let others = BTreeSet::from_iter(WITHOUT_SCENARIO.iter().map(|(page, _)| *page));
    for link in links_of(false) {
        assert!(others.contains(&*link.replace(".md", "")), "{link} needs a scenario, or a reason");
    }

    for entry in fs::read_dir(workspace().join("docs/write")).unwrap() {
        let page = format!("write/{}", entry.unwrap().path().file_stem().unwrap().display());
        assert!(tried.contains(&*page) || others.contains(&*page), "{page} needs a scenario, or a reason");
    }
}
