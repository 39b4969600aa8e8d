//! Indices into the tables of a [`Definition`](crate::definition::Definition), and sets of clouds.

use std::{fmt, ops};

use serde::{Deserialize, Serialize};

/// Declares an index.
macro_rules! index {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u16);

        impl From<$name> for usize {
            fn from(index: $name) -> usize {
                usize::from(index.0)
            }
        }

        impl From<usize> for $name {
            /// Larger indexes become `u16::MAX`: a workflow with more than 65,535 items does not compile in
            /// reasonable time.
            fn from(index: usize) -> Self {
                $name(u16::try_from(index).unwrap_or(u16::MAX))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

index! {
    /// Index of a cloud in [`Definition::clouds`](crate::definition::Definition::clouds).
    CloudIndex
}
index! {
    /// Index of a function in [`Definition::functions`](crate::definition::Definition::functions).
    FunctionIndex
}
index! {
    /// Index of a node in [`Definition::nodes`](crate::definition::Definition::nodes).
    NodeIndex
}

index! {
    /// A state of the glue.
    StateIndex
}
index! {
    /// A variable of the workflow function.
    VarIndex
}

/// A set of clouds of a workflow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CloudSet(u64);

impl CloudSet {
    /// No cloud.
    pub const NONE: Self = CloudSet(0);
    /// Every cloud, including clouds that the workflow does not have.
    pub const ALL: Self = CloudSet(u64::MAX);
    /// The maximum number of clouds of a workflow.
    pub const MOST: usize = u64::BITS as usize;

    /// The set of one cloud.
    pub fn of(cloud: CloudIndex) -> Self {
        CloudSet(1_u64.checked_shl(u32::from(cloud.0)).unwrap_or(0))
    }

    /// Whether the cloud is in it.
    pub fn contains(self, cloud: CloudIndex) -> bool {
        self.0 & CloudSet::of(cloud).0 != 0
    }

    /// Whether no cloud is in it.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The clouds as bits, the first cloud lowest.
    pub(crate) const fn bits(self) -> u64 {
        self.0
    }

    /// The set of these bits.
    pub(crate) const fn from_bits(bits: u64) -> Self {
        CloudSet(bits)
    }
}

impl ops::BitOr for CloudSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        CloudSet(self.0 | other.0)
    }
}

impl ops::BitOrAssign for CloudSet {
    fn bitor_assign(&mut self, other: Self) {
        *self = *self | other;
    }
}

impl FromIterator<CloudIndex> for CloudSet {
    fn from_iter<I: IntoIterator<Item = CloudIndex>>(clouds: I) -> Self {
        clouds.into_iter().fold(CloudSet::NONE, |all, cloud| all | CloudSet::of(cloud))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_has_what_was_put_in_and_nothing_else() {
        let some: CloudSet = [CloudIndex(0), CloudIndex(63), CloudIndex(64)].into_iter().collect();
        let there: Vec<_> = (0..200).filter(|&cloud| some.contains(CloudIndex(cloud))).collect();
        assert_eq!(there, [0, 63]);
        assert!(CloudSet::NONE.is_empty() && !some.is_empty() && CloudSet::ALL.contains(CloudIndex(5)));
    }
}
