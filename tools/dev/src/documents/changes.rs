//! Compares the resources of a root with what is deployed, as Terraform's plan does.

use super::Resource;

/// What Terraform would do with a resource.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Change {
    /// `create`, `update` or `delete`.
    pub action: &'static str,
    /// The resource as it will be. A deletion has the resource as it is.
    pub resource: Resource,
}

/// The changes that turn the `deployed` resources into the `wanted` ones. With `targets`, only those at these addresses or in
/// these modules count. Unlike Terraform, this follows no dependencies.
pub fn changes(deployed: &[Resource], wanted: &[Resource], targets: &[impl AsRef<str>]) -> Vec<Change> {
    let mut changes = Vec::new();

    for resource in wanted {
        match deployed.iter().find(|old| old.address == resource.address) {
            None => changes.push(Change { action: "create", resource: resource.clone() }),
            Some(old) if old.is_same_as(resource) => {}
            Some(_) => changes.push(Change { action: "update", resource: resource.clone() }),
        }
    }

    let gone = deployed.iter().filter(|old| wanted.iter().all(|resource| resource.address != old.address));
    changes.extend(gone.map(|old| Change { action: "delete", resource: old.clone() }));

    let is_target = |address: &str| {
        let is_in = |target: &str| {
            address.strip_prefix(target).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        targets.is_empty() || targets.iter().any(|target| is_in(target.as_ref()))
    };
    changes.retain(|change| is_target(&change.resource.address));
    changes
}

/// The `deployed` resources after some changes.
pub fn after(deployed: &[Resource], changes: &[Change]) -> Vec<Resource> {
    let unchanged =
        deployed.iter().filter(|old| changes.iter().all(|change| change.resource.address != old.address));
    let changed = changes.iter().filter(|change| change.action != "delete").map(|change| &change.resource);
    unchanged.chain(changed).cloned().collect()
}
