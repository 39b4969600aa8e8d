//! The access keys that the functions of each provider have for the other provider. This holds no secret.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CloudKeys {
    /// The deployment has one provider, or the user applies it.
    #[default]
    None,
    /// Somebody has made them by hand, before `deploy` adopted the deployment.
    Adopted,
    Managed(Generations),
}

/// Which keys a user has. Both clouds allow two keys for a user, so the retired one works until every function has its successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Generations {
    pub(crate) current: u32,
    pub(crate) retired: Option<u32>,
}

impl CloudKeys {
    /// The keys for the next release on two providers. A rotation that was interrupted is finished before another one begins.
    pub(crate) fn for_release(self, rotates: bool) -> Self {
        CloudKeys::Managed(match self {
            CloudKeys::Adopted if !rotates => return self,
            CloudKeys::None | CloudKeys::Adopted => Generations { current: 1, retired: None },
            CloudKeys::Managed(Generations { current, retired: None }) if rotates => {
                Generations { current: current + 1, retired: Some(current) }
            }
            CloudKeys::Managed(generations) => generations,
        })
    }

    /// Terraform's state may still have the output of a destroyed key, which the next key must not be taken for.
    pub(super) fn after_destruction(self) -> Self {
        let next = |Generations { current, .. }| Generations { current: current + 1, retired: None };
        self.generations().map(next).map_or(self, CloudKeys::Managed)
    }

    pub(crate) fn generations(self) -> Option<Generations> {
        match self {
            CloudKeys::Managed(generations) => Some(generations),
            CloudKeys::None | CloudKeys::Adopted => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_rotation_is_finished_before_the_next_one() {
        let keys = |current, retired| CloudKeys::Managed(Generations { current, retired });

        assert_eq!(CloudKeys::None.for_release(true), keys(1, None));
        assert_eq!(keys(1, None).for_release(false), keys(1, None));
        assert_eq!(keys(1, None).for_release(true), keys(2, Some(1)));
        assert_eq!(keys(2, Some(1)).for_release(true), keys(2, Some(1)));
        assert_eq!(CloudKeys::Adopted.for_release(false), CloudKeys::Adopted);
        assert_eq!(CloudKeys::Adopted.for_release(true), keys(1, None));
    }
}
