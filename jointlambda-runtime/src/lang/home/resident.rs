//! The handle of a value that stays at home, and its stored form.
//!
//! That form is `{"resident": "ORIGIN.RANDOM.HOME.DEADLINE.SHAPE"}`, with hexadecimal numbers. It has no hash and no length of the
//! content. The object's key is made from the parsed numbers, so a forged handle can name nothing but a resident.

use std::{any::TypeId, collections::BTreeMap, fmt, marker::PhantomData};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use crate::{
    codec::{shape::Shapes, travel::Travel},
    id::{Incarnation, ObjectKey},
    random,
    time::Timestamp,
};

/// The first text that `codec/shape` offers to a type.
const MADE_UP: &str = "0";

/// The content of the handles that direct calls have made. The test kit serialises such handles, for mocks and as inputs.
#[cfg(feature = "testing")]
static OF_TESTS: Mutex<BTreeMap<u128, Bytes>> = Mutex::new(BTreeMap::new());

/// A handle for a `T` that is stored only on the workflow's home cloud.
///
/// [`Home::keep`](super::Home::keep) makes one, and only [`Home::open`](super::Home::open) reads its value. Any code on any cloud
/// may carry the handle, which says nothing about the value. So two handles cannot be compared, and `Debug` shows nothing.
///
/// A handle is valid only for the `T` that was kept. After a change of `T`, runs that hold such a handle stay on their version,
/// because no `#[upgrade]` function can open a resident.
///
/// # How long a resident lasts
/// A resident outlives its run. So a child can return a handle, and a handle works after a redrive or a migration, which do not
/// extend its life. `purge` deletes a run's residents. The bucket deletes any other resident with the large values, by default
/// after 19 days. On PostgreSQL, residents go when their run is removed. `open` returns an error for a resident that is gone. To
/// hold a value for longer, as a series or a recipient does, open it and keep it again.
///
/// # Who can read residents and uploads
///
/// | holder | uploads | residents |
/// |---|---|---|
/// | the role of a version at home | reads | reads and writes, if the workflow has a `home` function |
/// | the role of a function for HTTP, events or signals | reads | is denied |
/// | a role in another region | reads only with `shared = true` | is denied |
/// | the access key for the other cloud | reads only with `shared = true` | has no permission |
/// | the CLI's access key | has no permission | lists and deletes |
///
/// If a function on another cloud may not write to the home table, it stores the text of that error in its own table. That text
/// has none of the run's data.
pub struct Resident<T> {
    address: Address,
    /// In a direct call, the encoded value. It is never serialised.
    content: Option<Bytes>,
    of: PhantomData<fn() -> T>,
}

/// Where a resident is, and what explains its absence.
#[derive(Clone, Copy)]
pub(crate) struct Address {
    /// The first incarnation of the run that has kept it.
    pub(crate) origin: Incarnation,
    pub(crate) random: u128,
    /// A digest of that run's home.
    pub(crate) home: u32,
    /// The deadline of that run, before which the resident cannot expire. 0 if no run has kept it.
    pub(crate) deadline: Timestamp,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "Resident")]
struct Stored<T> {
    resident: String,
    /// Never written. It makes the shape of `T` a part of the handle's shape, and so of the workflow's hash.
    #[serde(default = "Option::default", skip_serializing_if = "Option::is_none")]
    of: Option<T>,
}

impl Address {
    /// An address that nobody can guess. So it does not come from the generator that simulations seed.
    pub(crate) fn fresh(origin: Incarnation, home: u32, deadline: Timestamp) -> Self {
        let random = u128::from(random::unseeded()) << 64 | u128::from(random::unseeded());
        Address { origin, random, home, deadline }
    }

    pub(crate) fn key(&self) -> ObjectKey {
        ObjectKey::resident(&self.origin, self.random)
    }

    fn nowhere(random: u128) -> Self {
        Address { origin: Incarnation::from_bits(0), random, home: 0, deadline: 0 }
    }

    fn text(&self, shape: u32) -> String {
        let Address { origin, random, home, deadline } = self;
        format!("{origin}.{random:032x}.{home:08x}.{deadline:x}.{shape:08x}")
    }

    /// The reverse of [`text`](Self::text).
    fn parse(text: &str) -> Option<(Self, u32)> {
        let mut numbers = text.split('.').map(|part| u128::from_str_radix(part, 16).ok());
        let mut next = || numbers.next().flatten();

        let address = Address {
            origin: Incarnation::from_bits(next()?),
            random: next()?,
            home: next()?.try_into().ok()?,
            deadline: next()?.try_into().ok()?,
        };
        let shape = next()?.try_into().ok()?;
        (address.text(shape) == text).then_some((address, shape))
    }
}

impl<T> Resident<T> {
    pub(super) fn at(address: Address) -> Self {
        Resident { address, content: None, of: PhantomData }
    }

    pub(super) fn in_memory(content: Bytes) -> Self {
        let address = Address::fresh(Incarnation::from_bits(0), 0, 0);
        #[cfg(feature = "testing")]
        OF_TESTS.lock().insert(address.random, content.clone());

        Resident { address, content: Some(content), of: PhantomData }
    }

    /// `None` if no run has kept the value.
    pub(super) fn address(&self) -> Option<Address> {
        (self.address.deadline != 0).then_some(self.address)
    }

    /// The encoded value, if a direct call has kept it.
    pub(super) fn content(&self) -> Option<Bytes> {
        let content = self.content.clone();
        #[cfg(feature = "testing")]
        let content = content.or_else(|| OF_TESTS.lock().get(&self.address.random).cloned());
        content
    }
}

impl<T> Clone for Resident<T> {
    fn clone(&self) -> Self {
        Resident { address: self.address, content: self.content.clone(), of: PhantomData }
    }
}

impl<T> fmt::Debug for Resident<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Resident").finish_non_exhaustive()
    }
}

impl<T: Travel> Serialize for Resident<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored::<()> { resident: self.address.text(shape_of::<T>()), of: None }.serialize(serializer)
    }
}

impl<'de, T: Travel> Deserialize<'de> for Resident<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Stored::<T> { resident, .. } = Stored::deserialize(deserializer)?;

        // Such a handle becomes a sample in the lock file, by which `lock` notices a change of `T`.
        if resident == MADE_UP {
            return Ok(Resident::at(Address::nowhere(0)));
        }

        match Address::parse(&resident) {
            Some((address, shape)) if shape == shape_of::<T>() => Ok(Resident::at(address)),
            Some(_) => Err(D::Error::custom("the resident was kept as another type")),
            None => Err(D::Error::custom("this is no handle of a resident: only `home.keep` makes one")),
        }
    }
}

/// A digest of the shape of `T`.
fn shape_of<T: Travel>() -> u32 {
    static KNOWN: Mutex<BTreeMap<TypeId, u32>> = Mutex::new(BTreeMap::new());

    let known = KNOWN.lock().get(&TypeId::of::<T>()).copied();
    known.unwrap_or_else(|| {
        let shape = Shapes::id(Shapes::of::<T>);
        KNOWN.lock().insert(TypeId::of::<T>(), shape);
        shape
    })
}
