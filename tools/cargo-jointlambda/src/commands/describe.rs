//! `cargo jointlambda describe`: shows what would be deployed.

use crate::{
    args::DescribeArgs,
    build::{settings_of, with_platforms},
    described::Described,
    program::Programs,
    project::{self, Project},
    report,
    trouble::{Trouble, quoted},
};

/// Runs the command.
pub(crate) fn run(args: &DescribeArgs) -> Result<(), Trouble> {
    let settings_of =
        |project: &Project, described: &Described| settings_of(args.out.as_deref(), project, described);
    let project = project::find(&args.compile)?;
    let compile_args = with_platforms(&args.compile, &project, args.out.as_deref(), None)?;
    let programs = Programs::load(project, &compile_args, !args.dry_run, &settings_of)?;
    if programs.workflows.is_empty() {
        let commands = programs.programs.iter().map(|program| program.command.as_str());
        return Err(Trouble::new("the workflow's binaries are not compiled yet")
            .hint(format!("leave out `--dry-run`, or run {}", quoted(commands))));
    }
    if let (Some(cloud), Some(described)) = (&args.cloud, programs.described()) {
        let mut clouds = described.all_declared().into_iter().map(|def| def.name);
        if !clouds.clone().any(|name| name == cloud) {
            let hint = format!("pass one of {}", quoted(clouds.by_ref()));
            return Err(Trouble::new(format!("the workflow has no cloud `{cloud}`")).hint(hint));
        }
    }
    let report = report::deployed(&programs, args.cloud.as_deref());
    if args.json {
        return crate::print(&format!("{report:#}\n"));
    }
    let mut text = report::deployed_text(&report, &programs);
    for note in &programs.notes {
        text.push_str(&format!("note: {note}\n"));
    }
    crate::print(&text)
}
