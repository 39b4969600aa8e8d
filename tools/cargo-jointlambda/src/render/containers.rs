//! The image of the functions with `image` on Lambda or Function Compute. The user builds and pushes it.

use std::{collections::BTreeSet, path::Path};

use crate::{
    package::program::{Part, Program},
    render::{
        files::Files,
        image::{self, Context},
    },
    terminal::shown,
    trouble::Trouble,
};

/// The image of one provider's binary.
pub(super) struct Container {
    context: Context,
    pub(super) tag: String,
}

impl Container {
    /// `None` if all functions of this provider are zips.
    pub(super) fn of(root: &Path, program: &Program, parts: &[Part<'_>]) -> Result<Option<Self>, Trouble> {
        let context = parts.iter().any(image::is_needed).then(|| Context::new(root, program, parts, None));
        Ok(context.transpose()?.map(|context| Container { tag: context.tag(), context }))
    }

    /// Adds its files to the folder of a deployment that needs it.
    pub(super) fn add_to(&self, files: &mut Files, top: &str, part: &Part<'_>) {
        if image::is_needed(part) {
            self.context.add_to(files, &folder(top, part.described.short_deployment()));
        }
    }

    pub(super) fn notes(&self, top: &str, parts: &[Part<'_>]) -> Vec<String> {
        let push = format!(
            "push the image for {top} before `apply`, and name each region's REPOSITORY in the variable `image_repositories`"
        );
        [push].into_iter().chain(self.context.note(parts)).collect()
    }

    /// The commands that build it, and push it to each region.
    pub(super) fn commands(&self, out: &Path, program: &Program, parts: &[Part<'_>]) -> Vec<String> {
        let is_arm = program.facts.as_ref().is_some_and(|facts| facts.architecture == "arm64");
        let platform = if is_arm { "arm64" } else { "amd64" };
        let (mut regions, mut commands) = (BTreeSet::new(), Vec::new());
        for Part { described, .. } in parts {
            let folder = shown(&out.join(folder(program.provider.id(), described.short_deployment())));
            for (cloud, region) in described.clouds() {
                if described.functions_on(cloud).any(|function| function.image) && regions.insert(region) {
                    commands.push(format!("{}  # in {region}", push(&self.tag, platform, &folder)));
                }
            }
        }
        commands
    }
}

/// The command that builds and pushes an image, unless the repository has it.
///
/// Two builds of the same files have different digests. Function Compute fails all invocations once a tag names another
/// digest (its manual, `02.云函数/04.功能说明/072`), and in ECR the image of a deployed function would lose its tag.
fn push(tag: &str, platform: &str, folder: &str) -> String {
    let image = format!("REPOSITORY:{tag}");
    // Lambda refuses an image with attestations (the release notes of docker/bake-action 3.0.0).
    let build = format!(
        "docker buildx build --platform linux/{platform} --provenance=false --push -t {image} {folder}"
    );
    format!("docker buildx imagetools inspect {image} || {build}")
}

/// The folder from which the image of a deployment is built.
fn folder(top: &str, deployment: &str) -> String {
    format!("{top}/{deployment}/image")
}
