//! `plan`: the best cloud for each function, from measured runs and from what the user declares.

use super::*;

/// How long each function takes on each cloud.
const GIVEN: &str = r#"{
    "functions": {
        "clean": { "AWS": 50 },
        "split": { "ALI": 200, "AWS": 20 },
        "count": { "ALI": 20, "AWS": 400 },
        "sum": { "AWS": 5 },
        "longest": { "AWS": 5 },
        "publish": { "ALI": 30, "AWS": 30 }
    },
    "calls": { "map": 1, "split": 8, "count": 8 }
}"#;

fn plan(args: &[&str]) -> Ran {
    run(WORD_COUNT, &[&["plan"], args].concat())
}

fn number(json: &serde_json::Value) -> f64 {
    json.as_f64().unwrap_or_else(|| panic!("{json} is no number"))
}

#[test]
fn a_plan_is_learnt_from_runs() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    for key in ["one", "two"] {
        assert_eq!(run(WORD_COUNT, &stored(&store, key, &pages(3, 20))).code, Some(0));
    }
    let store = store.to_str().unwrap();
    let shown = plan(&["--store", store]);
    assert_eq!((shown.code, &*shown.stderr), (Some(0), ""), "{shown:?}");
    for text in
        ["plans of word_count", "1,000 runs", "as written", "figures, from 2 runs", "measured", "estimated"]
    {
        assert!(shown.stdout.contains(text), "{text} is missing in\n{}", shown.stdout);
    }
    let json = plan(&["--store", store, "--json"]).json();
    assert_eq!(json["learnt_from"], 2);
    let (chosen, written) = (&json["chosen"], &json["as_written"]);
    assert!(number(&chosen["time_ms"]) <= number(&written["time_ms"]), "{json:#}");
    assert!(number(&chosen["usd"]) <= number(&written["usd"]), "{json:#}");
    let functions = json["functions"].as_array().unwrap();
    // A function that the plan moves has run on another cloud. Its time is estimated from there.
    assert!(functions.iter().any(|one| one["origin"] == "measured"), "{functions:?}");
    let split = functions.iter().find(|one| one["name"] == "split").unwrap();
    assert!(number(&split["mean_ms"]) >= 20.0, "{split}");
}

#[test]
fn the_best_plan_depends_on_what_is_asked_for() {
    let fastest = plan(&["--given", GIVEN, "--budget", "100", "--json"]).json();
    assert_eq!(fastest["chosen"]["functions"]["split"], "AWS");
    assert_eq!(fastest["chosen"]["functions"]["count"], "ALI");
    assert_eq!(fastest["chosen"]["functions"]["clean"], "AWS", "it may be nowhere else");
    let plans = fastest["plans"].as_array().unwrap();
    assert!(plans.is_sorted_by(|one, next| number(&one["time_ms"]) < number(&next["time_ms"])));
    assert!(plans.is_sorted_by(|one, next| number(&one["usd"]) > number(&next["usd"])));
    let longest = format!("{}ms", number(&plans[plans.len() - 1]["time_ms"]).ceil());
    let cheapest = plan(&["--given", GIVEN, "--deadline", &longest, "--json"]).json();
    assert_eq!(cheapest["chosen"], plans[plans.len() - 1]);
    let alone = plan(&["--given", GIVEN, "--clouds", "AWS", "--json"]).json();
    assert!(alone["chosen"]["functions"].as_object().unwrap().values().all(|cloud| cloud == "AWS"));
}

#[test]
fn a_move_is_looked_at_by_itself() {
    let json = plan(&["--given", GIVEN, "--what-if", "split=AWS", "--json"]).json();
    let moves = json["moves"].as_array().unwrap();
    assert_eq!((moves.len(), &moves[0]["name"], &moves[0]["to"]), (1, &"split".into(), &"AWS".into()));
    assert!(number(&moves[0]["longer_ms"]) < -100.0, "{json:#}");
    let fixed = plan(&["--given", GIVEN, "--what-if", "clean=ALI"]);
    assert!(fixed.error().contains("may not be where `--what-if` has it"), "{fixed:?}");
    let unknown = plan(&["--given", GIVEN, "--what-if", "spilt=AWS"]);
    assert!(unknown.error().starts_with("error: the workflow has no function `spilt`\n"), "{unknown:?}");
    assert!(unknown.stderr.contains("did you mean `split`?"), "{unknown:?}");
}

#[test]
fn a_plan_is_applied_to_the_settings() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("jointlambda.toml");
    std::fs::write(&file, "# mine\n").unwrap();
    let path = file.to_str().unwrap();
    let applied = plan(&["--given", GIVEN, "--budget", "100", "--apply", path]);
    assert_eq!(applied.code, Some(0), "{applied:?}");
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(
        text.starts_with("# mine\n\n[placement.functions]\n") && text.contains("split = \"AWS\"\n"),
        "{text}"
    );
    assert!(!text.contains("clean"), "{text}");
}

#[test]
fn a_plan_keeps_memory_sizes_that_it_knows_nothing_about() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("jointlambda.toml");
    std::fs::write(&file, "[placement.memory]\nclean = 2048\n").unwrap();
    let applied = plan(&["--given", GIVEN, "--budget", "100", "--apply", file.to_str().unwrap()]);
    assert!(applied.stderr.contains("`clean` keeps its 2048 MB"), "{applied:?}");
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(text.contains("split = \"AWS\"\n") && text.ends_with("clean = 2048\n"), "{text}");
}

#[test]
fn a_plan_is_printed_as_settings() {
    let printed = plan(&["--given", GIVEN, "--what-if", "split=AWS", "--apply", "-"]);
    assert_eq!(printed.stdout, "[placement.functions]\nsplit = \"AWS\"\n", "{printed:?}");
}

/// `GIVEN`, with one more entry.
fn given_with(key: &str, value: serde_json::Value) -> String {
    let mut given: serde_json::Value = serde_json::from_str(GIVEN).unwrap();
    given[key] = value;
    given.to_string()
}

#[test]
fn a_function_gets_more_memory_if_that_makes_it_faster() {
    let given = given_with("memory", serde_json::json!({ "clean": { "AWS": { "1024": 10 } } }));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("jointlambda.toml");
    let json =
        plan(&["--given", &given, "--budget", "100", "--json", "--apply", file.to_str().unwrap()]).json();
    assert_eq!([&json["as_written"], &json["chosen"]].map(|plan| &plan["memory_mb"]["clean"]), [256, 1_024]);
    assert!(std::fs::read_to_string(&file).unwrap().ends_with("[placement.memory]\nclean = 1024\n"));
    let shown = plan(&["--given", &given, "--what-if", "clean=AWS:1024"]);
    for text in ["AWS → AWS 1024 MB", "with 1024 MB"] {
        assert!(shown.stdout.contains(text), "{text} is missing in {shown:?}");
    }
    let unknown = plan(&["--given", &given, "--what-if", "clean=AWS:2048"]);
    assert!(unknown.error().starts_with("error: nothing says how long `clean` takes with 2048 MB\n"));
    let given = given_with("memory", serde_json::json!({ "clean": { "AWS": { "64": 10 } } }));
    let refused = plan(&["--given", &given]);
    assert!(
        refused.error().starts_with("error: `clean` cannot have 64 MB: AWS Lambda does not"),
        "{refused:?}"
    );
}

#[test]
fn functions_stay_together_if_their_clouds_are_far_apart() {
    let given = given_with("distances", serde_json::json!({ "ALI": { "AWS": 1_000 } }));
    let json = plan(&["--given", &given, "--budget", "100", "--json"]).json();
    assert_eq!(json["chosen"]["functions"]["count"], "AWS", "{json:#}");
    assert_eq!(json["distances"][0]["origin"], "given");
}

#[test]
fn simulated_runs_cross_the_distance_that_was_planned_for() {
    let mean_ms = |distance_ms: u32| {
        let given = given_with("distances", serde_json::json!({ "ALI": { "AWS": distance_ms } }));
        let args =
            ["--input", &pages(1, 1), "--given", &given, "--deadline", "5s", "--quantile", "p50", "--json"];
        let json = plan(&args).json();
        assert_eq!(json["chosen"]["functions"]["count"], "ALI", "it is cheaper there: {json:#}");
        number(&json["simulated"]["mean_ms"])
    };
    assert!(mean_ms(100) >= mean_ms(0) + 50.0, "{} and {}", mean_ms(100), mean_ms(0));
}

#[test]
fn a_price_that_is_given_counts() {
    let usd = |price: f64| {
        let prices = serde_json::json!({ "AWS": { "gb_second": price }, "ALI": { "gb_second": price } });
        number(&plan(&["--given", &given_with("prices", prices), "--json"]).json()["as_written"]["usd"])
    };
    assert!(usd(1.0) > 1_000.0 * usd(0.0), "{} and {}", usd(1.0), usd(0.0));
}

#[test]
fn a_plan_is_for_a_deployment_without_fusion_if_its_settings_say_so() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("jointlambda.toml");
    let given = r#"{ "functions": { "count": { "AWS": 50 }, "tell": { "AWS": 50, "ALI": 50 } } }"#;
    let fastest_ms = |settings: &str| {
        std::fs::write(&file, settings).unwrap();
        let args = ["plan", "--given", given, "--json", "--apply", file.to_str().unwrap()];
        number(&run(WORD_COUNT_2, &args).json()["plans"][0]["time_ms"])
    };
    assert!(fastest_ms("fusion = false\n") > fastest_ms(""), "else both calls are in one process");
}

#[test]
fn functions_on_arm_cost_less() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("jointlambda.toml");
    let usd = |architecture: &str| {
        std::fs::write(&file, format!("[build]\narchitecture = '{architecture}'\n")).unwrap();
        number(
            &plan(&["--given", GIVEN, "--json", "--apply", file.to_str().unwrap()]).json()["as_written"]["usd"],
        )
    };
    assert!(usd("arm64") < usd("x86_64"));
}

#[test]
fn quantiles_are_those_of_runs_in_virtual_time() {
    let input = pages(3, 1);
    let args = ["--input", &input, "--given", GIVEN, "--deadline", "5s", "--quantile", "p90"];
    let json = plan(&[&args[..], &["--json"]].concat()).json();
    let simulated = &json["simulated"];
    assert_eq!(simulated["runs"], 500);
    assert!(number(&simulated["surely_ms"]) <= 5_000.0, "{simulated}");
    assert!(number(&simulated["quantile_ms"]) >= number(&simulated["mean_ms"]), "{simulated}");
}

#[test]
fn what_cannot_be_is_said_in_a_line() {
    let error = |args: &[&str], start: &str| {
        let ran = plan(args);
        assert!(ran.error().starts_with(start), "{start}: {ran:?}");
    };
    error(&[], "error: nothing says how long the functions take\n");
    error(&["--given", GIVEN, "--deadline", "1ms"], "error: no plan takes at most 1 ms: the fastest takes ");
    error(
        &["--given", GIVEN, "--budget", "0"],
        "error: no plan costs at most $0.0000 for 1,000 runs: the cheapest ",
    );
    error(
        &["--given", GIVEN, "--clouds", "ALI"],
        "error: `clean` can run on none of the clouds ALI: it is to be on AWS\n",
    );
    error(&["--given", GIVEN, "--clouds", "GCP"], "error: the workflow has no cloud `GCP`\n");
    error(
        &["--given", "{\"prices\": {\"AWS\": {\"gb_secnd\": 1}}}"],
        "error: the workflow has no price `gb_secnd`\n",
    );
    error(&["--given", "{\"functions\": 1}"], "error: the figures that are given cannot be read: ");
    error(&["--store", "/nowhere"], "error: ");
}

#[test]
fn plans_are_drawn() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("plan.svg");
    let drawn = plan(&["--given", GIVEN, "--svg", file.to_str().unwrap()]);
    assert_eq!(drawn.code, Some(0), "{drawn:?}");
    let svg = std::fs::read_to_string(file).unwrap();
    assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n") && svg.contains("as written"), "{svg}");
}

/// Monte Carlo with 32 branches of 50 ms, and with further figures.
fn plan_monte_carlo(more: &str, args: &[&str]) -> Ran {
    let times = r#""functions": { "data_map": { "AWS": 20 }, "data_process": { "ALI": 50 }, "data_aggregation": { "AWS": 10 } }"#;
    let given = format!(r#"{{ {times}, "calls": {{ "map": 1, "data_process": 32 }} {more} }}"#);
    run("monte-carlo", &[&["plan", "--given", &given], args].concat())
}

#[test]
fn a_plan_names_the_edits_that_would_save_money() {
    let json = plan_monte_carlo("", &["--json"]).json();
    let [saving] = &json["savings"].as_array().unwrap()[..] else { panic!("{json:#}") };

    assert_eq!((&saving["edit"], &saving["fan_in"]), (&"chunks".into(), &"map".into()));
    assert_eq!(number(&saving["memory_mb"]["data_process"]), 512.0 * number(&saving["size"]));
    assert!(number(&saving["usd"]) > number(&json["chosen"]["usd"]) / 4.0, "{json:#}");

    let shown = plan_monte_carlo("", &[]).stdout;
    assert!(shown.contains(&format!("`.chunks({})` on `map`", saving["size"])), "{shown}");
}

#[test]
fn the_branches_of_a_chunk_share_its_processors() {
    let time_ms = |more| number(&plan_monte_carlo(more, &["--json"]).json()["as_written"]["time_ms"]);

    // With 512 MB there is less than one processor, so eight branches compute for eight times as long.
    let longer_ms = time_ms(r#", "chunks": { "map": 8 }"#) - time_ms("");
    assert!((340.0..360.0).contains(&longer_ms), "{longer_ms} ms");
}

#[test]
fn only_a_function_with_batches_takes_their_size() {
    let refused = plan_monte_carlo(r#", "batches": { "data_process": 2 }"#, &[]);
    assert!(refused.code != Some(0) && refused.stderr.contains("`data_process` with `batch`"), "{refused:?}");
}
