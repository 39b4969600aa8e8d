//! `cargo jointlambda destroy`: removes what `deploy` has created. The stores and their state stay, unless the user asks.

use std::collections::BTreeSet;

use jointlambda_settings::agent::Request;
use jointlambda_text::typable;
use serde_json::{Value, json};

use super::{
    confirm,
    phases::is_of_store,
    record::{CloudKeys, Record},
    roots::{Plans, Roots},
    say,
    session::{Purpose, Session},
    summary::show_changes,
    versions::{self, Search},
};
use crate::{
    args::DestroyArgs,
    build::modules::{MODULE_FILE, module_in},
    output::{self, Files},
    terraform::{self, guards},
    trouble::Trouble,
};

/// Runs the command.
pub(crate) fn run(args: &DestroyArgs) -> Result<(), Trouble> {
    let mut session = Session::start(&args.deployment, &args.apply, Purpose::Destroy)?;
    session.check_accounts()?;

    let Some(mut record) = session.open_record()? else {
        let bucket = &session.deploy().bucket;
        return Err(Trouble::new(format!(
            "there is nothing to destroy: the bucket `{bucket}` has no state of `deploy`"
        ))
        .hint("check the stage, and the account of your credentials"));
    };
    if !args.force {
        refuse_open_runs(&session, &record)?;
    }

    // A root without functions has no use for the user's own files, which may refer to those.
    let roots = Roots::new(&session, &record);
    roots.init((!record.is_destroyed).then(|| session.own_terraform()).as_deref())?;
    let mut plans = roots.plan(&["-destroy"])?;
    plans.values_mut().for_each(|changes| changes.retain(|change| args.stores || !is_of_store(change)));

    show_changes(&plans);
    if !args.apply.dry_run {
        let question =
            if args.stores { "Destroy these resources, with all runs?" } else { "Destroy these resources?" };
        confirm(&args.apply, question)?;

        destroy_functions(&session, &mut record, &plans)?;
        if args.stores {
            destroy_stores(&session, &record)?;
        }
    }
    report(args, &plans)
}

fn refuse_open_runs(session: &Session, record: &Record) -> Result<(), Trouble> {
    let versions = versions::earlier(session, &BTreeSet::new(), record, Search::OpenRuns)?;
    let Some(key) = versions.iter().find_map(|version| version.found.open_run.as_ref()) else {
        return Ok(());
    };

    Err(Trouble::new(format!("the run `{}` is open, and would never end", typable(key)))
        .hint("let the open runs end, or cancel them; `--force` destroys anyway"))
}

/// Destroys everything but the stores, and leaves a record from which `deploy` can begin again.
fn destroy_functions(session: &Session, record: &mut Record, plans: &Plans) -> Result<(), Trouble> {
    session.save(record)?;

    for (&provider, changes) in plans {
        let others = changes.iter().filter(|change| !is_of_store(change));
        let targets: Vec<_> = others.map(|change| change.address.clone()).collect();
        if !targets.is_empty() {
            say(&format!("Destroying the functions on {}", provider.name()));
            Roots::new(session, record).destroy(provider, &targets)?;
        }
    }

    keep_only_stores(session)?;
    record.versions.clear();
    record.is_destroyed = true;
    // The state may still have the output of the destroyed key, which the next key must not be taken for.
    if let CloudKeys::Managed(generations) = &mut record.cloud_keys {
        (generations.current, generations.retired) = (generations.current + 1, None);
    }
    session.save(record)
}

fn destroy_stores(session: &Session, record: &Record) -> Result<(), Trouble> {
    session.folder.fetch_files(&session.agent, &record.files)?;
    let roots = Roots::new(session, record).with_variable("keep_data", false);
    roots.init(None)?;

    for (provider, existing) in
        roots.plan(&["-destroy"])?.into_iter().filter(|(_, existing)| !existing.is_empty())
    {
        say(&format!("Destroying the stores on {}", provider.name()));

        // The protection of a store is in its state, so it must be lifted first. What is gone must not come back for that.
        roots.apply(provider, &Vec::from_iter(existing.into_iter().map(|change| change.address)))?;
        roots.destroy(provider, &[])?;
    }
    session.agent.tell(&Request::DeleteBucket)
}

/// Removes all versions from the work folder, so that a later `deploy` does not create them again.
fn keep_only_stores(session: &Session) -> Result<(), Trouble> {
    let (out, mut files) = (session.folder.path(), Files::default());

    for provider in session.folder.providers() {
        let mut root = module_in(&session.folder.root(provider));
        let stores = guards::modules(&root, "store-");
        let is_of_store = |name: &String| stores.iter().any(|store| name.ends_with(store));

        for section in ["/module", "/resource/terraform_data"] {
            if let Some(Value::Object(all)) = root.pointer_mut(section) {
                all.retain(|name, _| is_of_store(name));
            }
        }
        root.as_object_mut().expect("it is a document").remove("output");
        files.add(format!("{provider}/{MODULE_FILE}"), terraform::text(&root));
    }

    let is_in_module = |path: &String| matches!(path.split('/').collect::<Vec<_>>()[..], [_, module, _, ..] if module != "store");
    output::written(out)?.into_iter().filter(is_in_module).for_each(|path| files.remove(path));
    files.write(out, &files.changes(out, true)?)
}

fn report(args: &DestroyArgs, plans: &Plans) -> Result<(), Trouble> {
    if args.apply.json {
        let report = json!({ "dry_run": args.apply.dry_run, "keeps_stores": !args.stores, "changes": plans });
        return crate::print(&format!("{report:#}\n"));
    }

    crate::print(match (args.apply.dry_run, args.stores) {
        (true, _) => "Nothing was changed.\n",
        (_, true) => "Destroyed, with the stores and the state.\n",
        _ => {
            "Destroyed. The stores and their state stay: `deploy` uses them again, and `destroy --stores` deletes them.\n"
        }
    })
}
