//! `cargo jointlambda deploy`: builds a release, and has Terraform apply it in an order that is safe to interrupt.
//!
//! The package has the settings, and the account has everything else: Terraform's state, the secrets, and the files of earlier
//! versions. So any checkout can make the next release. A release goes through these steps:
//!
//! 1. [`session`] checks the tools and the accounts, and takes the lease. [`folder`] fetches the [`record`] of the last release.
//! 2. `build`'s own code adds the new version to those files, and [`summary`] shows what Terraform plans.
//! 3. [`phases`] applies the stores and the keys, and then the functions. It switches the entry points only after the functions
//!    of each cloud have reached the other cloud.
//! 4. [`finish`] takes the schedules over and migrates open runs. Then [`versions`] finds what can be pruned.
//!
//! Each step can be repeated, so the same command finishes a release that was interrupted.

mod adopt;
mod agent;
pub(crate) mod destroy;
pub(crate) mod finish;
pub(crate) mod folder;
pub(crate) mod init;
mod phases;
mod prerequisites;
mod record;
mod roots;
mod session;
pub(crate) mod summary;
mod terraform;
pub(crate) mod versions;

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write as _},
    path::Path,
    time::Duration,
};

use jointlambda_settings::{Upgrade, description::Lock};

pub(crate) use self::record::SECRET_PREFIX;
use self::{
    adopt::Adoption,
    finish::DeployedCli,
    record::{CloudKeys, Record},
    roots::Roots,
    session::{Purpose, Session},
    summary::Summary,
    versions::{Earlier, Search},
};
use crate::{
    args::{ApplyArgs, DeployArgs},
    build::{self, Managed, Options, Output, Pruning, entrances, release, shown},
    platform::Provider,
    program::Programs,
    settings::Settings,
    terraform::{entrance::PUBLIC_URLS, events::name_beside},
    trouble::Trouble,
};

/// How long a retired key stays at most, for the invocations that have begun with it: the longest timeout of Lambda.
const LONGEST_GRACE: Duration = Duration::from_secs(15 * 60);

/// Runs the command.
pub(crate) fn run(args: &DeployArgs) -> Result<(), Trouble> {
    let mut session = Session::start(&args.deployment, &args.apply, Purpose::Deploy(args.adopt.as_deref()))?;
    let adoption = args.adopt.as_deref().map(|from| Adoption::prepare(&mut session, from)).transpose()?;
    session.check_accounts()?;

    let programs = session.compile_functions()?;
    let record = match (session.open_record()?, &adoption) {
        (Some(record), None) => record,
        (None, None) => session.first_record()?,
        (None, Some(adoption)) => adoption.take_over(&session)?,
        (Some(_), Some(_)) => {
            return Err(Trouble::new("`deploy` manages this deployment already").hint("leave out `--adopt`"));
        }
    };

    let mut release = Release { args, session, programs, record, notes: Vec::new() };
    let mut summary = release.plan(adoption.as_ref())?;
    if !args.apply.dry_run {
        if summary.has_changes() || adoption.is_some() {
            confirm(&args.apply, "Apply this plan?")?;
        }
        if let Some(adoption) = &adoption {
            release.notes.extend(adoption.write_package(&release.session)?);
        }
        release.apply(&mut summary)?;
    }

    summary.print_result(
        &args.apply,
        args.deployment.stage.as_deref(),
        &release.programs.notes,
        &release.notes,
    )
}

/// A release that is under way.
struct Release<'a> {
    args: &'a DeployArgs,
    session: Session,
    programs: Programs,
    record: Record,
    /// Notes that the user has not seen yet.
    notes: Vec<String>,
}

impl Release<'_> {
    /// Writes the files of the release, and shows what Terraform would change.
    fn plan(&mut self, adoption: Option<&Adoption>) -> Result<Summary, Trouble> {
        self.keep_first_locks()?;
        self.record.take_secrets(&self.session.file)?;
        self.choose_keys()?;
        self.record.is_destroyed = false;

        let earlier = versions::earlier(&self.session, &self.ids(), &self.record, Search::OpenRuns)?;
        versions::check_lock_files(&earlier)?;

        // A version that has never passed the check of its functions may be impossible to create, and would stop every later release.
        let abandoned =
            earlier.iter().filter(|version| version.is_abandoned()).map(|version| version.id.clone());
        let pushes = self.write_files(Pruning::Only(abandoned.collect()))?;

        let own_files = adoption.map_or_else(|| self.session.own_terraform(), Adoption::own_terraform);
        self.roots().init(Some(&own_files))?;
        let plans = self.roots().plan(&[])?;
        phases::refuse_losses(&plans)?;

        let summary = Summary::new(&self.programs, self.session.folder.path(), plans, earlier, pushes);
        summary.show_plan();
        self.programs.note(std::mem::take(&mut self.notes));
        self.programs.notes.iter().for_each(|note| say(&format!("note: {note}")));
        Ok(summary)
    }

    fn apply(&mut self, summary: &mut Summary) -> Result<(), Trouble> {
        self.session.create_bucket()?;
        self.session.save(&mut self.record)?;

        let homes =
            self.programs.workflows.iter().filter_map(|one| one.settings.home(one.described.first()?));
        let homes: Vec<_> = homes.map(|home| home.provider).collect();
        phases::apply_foundation(&self.roots(), &summary.plans)?;
        phases::apply_functions(&self.roots(), &summary.plans, &homes)?;
        phases::check_functions(&self.session)?;

        let ids = self.ids();
        self.record.note_release(&ids);
        self.session.save(&mut self.record)?;
        phases::switch_entry_points(&self.roots(), &summary.plans)?;

        let cli = DeployedCli::on_clouds(&self.session);
        finish::take_schedules(&cli, &self.programs)?;
        let was_current = self.record.note_switch(&ids);
        self.session.save(&mut self.record)?;

        if !summary.earlier.is_empty() && self.session.file.upgrade != Upgrade::Manual {
            self.notes.extend(finish::migrate(&cli)?);
        }

        self.retire_key()?;
        self.prune(summary, &was_current)?;

        self.notes.extend(finish::diagnose(&cli)?);
        summary.http_urls = self.roots().by_workflow("http");
        summary.signal_urls = self.roots().by_workflow(PUBLIC_URLS);
        Ok(())
    }

    fn roots(&self) -> Roots<'_> {
        Roots::new(&self.session, &self.record)
    }

    /// The ids of the deployments of this release: one for each workflow.
    fn ids(&self) -> BTreeSet<String> {
        versions::current_ids(&self.programs)
    }

    /// Fills an empty lock file, as `build` does. A CI runner would not commit that file, so the record keeps its first text.
    fn keep_first_locks(&mut self) -> Result<(), Trouble> {
        let described = self.programs.workflows.iter().filter_map(|workflow| workflow.described.first());

        for described in described {
            let Some(Lock { path, first: Ok(text) }) = &described.lock else { continue };
            let released =
                self.record.first_locks.entry(described.definition.name.clone()).or_insert(text.clone());
            if released == text {
                continue;
            }

            let path = Path::new(path);
            let error =
                Trouble::new(format!("{} was empty, although another version is deployed", shown(path)));
            if self.args.apply.dry_run {
                return Err(error.hint("restore that file, or repeat this command without `--dry-run`"));
            }
            fs::write(path, released)
                .map_err(|error| Trouble::of(format!("write {}", shown(path)), &error))?;
            return Err(error.hint(
                "the file has the first released version now: run `cargo run -- lock`, and commit the file",
            ));
        }

        self.notes.extend(release::locks(&self.programs, self.args.apply.dry_run)?);
        Ok(())
    }

    /// Decides which keys the functions of each provider get for the other provider.
    fn choose_keys(&mut self) -> Result<(), Trouble> {
        let has_two_providers = self.programs.programs.len() > 1;
        if self.args.rotate_keys && !has_two_providers {
            return Err(Trouble::new("a deployment on one provider has no keys to rotate")
                .hint("leave out `--rotate-keys`"));
        }

        if self.args.rotate_keys && self.record.cloud_keys == CloudKeys::Adopted {
            let note = "the functions get keys of new users: after this release, delete the keys that you had made by hand, also from \
                        a secret in `secret_arn`";
            self.notes.push(note.to_owned());
        }
        if has_two_providers {
            self.record.cloud_keys = self.record.cloud_keys.for_release(self.args.rotate_keys);
        }
        Ok(())
    }

    /// Builds the release into the work folder. Returns the commands that push its images.
    fn write_files(&mut self, pruning: Pruning) -> Result<Vec<String>, Trouble> {
        let out = self.session.folder.path().to_owned();
        let described = self.programs.described().expect("the programs are compiled");
        let identity = self.record.cloud_keys.generations().map(|generations| {
            let stage =
                self.session.stage.iter().map(|stage| format!("-{stage}")).collect::<Vec<_>>().concat();
            let owner = crate::described::with_hyphens(described.owner()) + &stage;
            // Users belong to the whole account, which may have such a workflow in another region too.
            let digits = hex::encode(crate::package::sha256(self.session.deploy().bucket.as_bytes()));
            (name_beside(&owner, &format!("other-cloud-{}", &digits[..6])), generations)
        });

        let options = Options {
            runtime: self.session.compile.runtime(),
            pruning,
            log_retention: self.session.log_retention(),
            managed: Some(Managed { identity }),
            ..Options::default()
        };
        self.refuse_to_leave_a_provider()?;
        let Output { files, pushes } = build::output(&mut self.programs, &out, &options, &mut self.notes)?;

        check_unchanged(&self.session, &self.programs.workflows[0].settings)?;
        entrances::check_renaming(&self.programs, &out)?;

        files.write(&out, &files.changes(&out, true)?)?;
        Ok(pushes)
    }

    fn refuse_to_leave_a_provider(&self) -> Result<(), Trouble> {
        let is_built =
            |provider: &Provider| self.programs.programs.iter().any(|program| program.provider == *provider);
        let Some(left) = self.session.folder.providers().into_iter().find(|provider| !is_built(provider))
        else {
            return Ok(());
        };

        Err(Trouble::new(format!("the deployment has functions on {}, and this release has no cloud there", left.name()))
            .hint("keep a cloud there; or deploy this source as a new stage, and destroy the old deployment when its runs have ended"))
    }

    /// Deletes the keys that a rotation has replaced, once no invocation can still use them.
    fn retire_key(&mut self) -> Result<(), Trouble> {
        let CloudKeys::Managed(mut generations) = self.record.cloud_keys else { return Ok(()) };
        if generations.retired.take().is_none() {
            return Ok(());
        }

        let functions =
            self.programs.workflows.iter().flat_map(|one| &one.described).flat_map(|one| &one.functions);
        let grace = Duration::from_secs(functions.map(|function| function.timeout_s).max().unwrap_or(0))
            .min(LONGEST_GRACE);
        say(&format!(
            "Deleting the old keys in {} s, when the invocations that have begun with them have ended",
            grace.as_secs()
        ));
        std::thread::sleep(grace);

        self.record.cloud_keys = CloudKeys::Managed(generations);
        self.apply_again(Pruning::None)
    }

    /// Finds out which earlier versions are still needed, and with `--prune` removes the others.
    fn prune(&mut self, summary: &mut Summary, was_current: &BTreeSet<String>) -> Result<(), Trouble> {
        let search = if self.args.prune { Search::AllRuns { was_current } } else { Search::OpenRuns };
        summary.earlier = versions::earlier(&self.session, &self.ids(), &self.record, search)?;

        let (unused, kept): (Vec<Earlier>, Vec<_>) =
            summary.earlier.iter().cloned().partition(|one| one.need().is_none());
        if !self.args.prune || unused.is_empty() {
            return Ok(());
        }

        let names = unused.iter().map(Earlier::short).collect::<Vec<_>>().join(", ");
        confirm(&self.args.apply, &format!("Remove the functions of {names}?"))?;
        say(&format!("Pruning {names}"));

        let ids: BTreeSet<_> = unused.iter().map(|version| version.id.clone()).collect();
        self.record.versions.retain(|id, _| !ids.contains(id));
        self.apply_again(if kept.is_empty() { Pruning::All } else { Pruning::Only(ids) })?;

        summary.pruned = unused.iter().map(|version| version.short().to_owned()).collect();
        summary.earlier = kept;
        Ok(())
    }

    /// Builds the same release again, without something that it no longer needs, and applies that.
    fn apply_again(&mut self, pruning: Pruning) -> Result<(), Trouble> {
        // The user has seen the notes of the first build.
        let notes = std::mem::take(&mut self.notes);
        self.write_files(pruning)?;
        self.notes = notes;

        self.session.save(&mut self.record)?;
        self.roots().apply_all()
    }
}

/// Refuses settings to which a build had to add something, because a CI runner would not commit the addition.
fn check_unchanged(session: &Session, settings: &Settings) -> Result<(), Trouble> {
    let addition = settings.text.strip_prefix(&session.text).unwrap_or_default();
    if addition.is_empty() {
        return Ok(());
    }

    let file = shown(&session.settings_path);
    let lines = addition.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned);
    Err(Trouble::new(format!(
        "the home table in {file} is not the deployed one, so every run key would be free again"
    ))
    .details(lines)
    .hint(format!("restore the deployed names; or, to move to the new table, add the lines above to {file}")))
}

/// Asks the user, unless `--yes` has answered already.
fn confirm(args: &ApplyArgs, question: &str) -> Result<(), Trouble> {
    if args.yes {
        return Ok(());
    }

    say(&format!("\n{question} Type `yes`:"));
    let mut typed = String::new();
    match io::stdin().read_line(&mut typed) {
        Ok(_) if typed.trim() == "yes" => Ok(()),
        _ => Err(Trouble::new("the plan was not applied").hint("type `yes`, or pass `--yes`")),
    }
}

/// Shows progress on stderr. A closed terminal must not stop a release, so errors are ignored.
pub(crate) fn say(text: &str) {
    for line in text.split('\n') {
        _ = writeln!(io::stderr(), "{}", jointlambda_text::visible(line));
    }
}
