//! Writes providers in JSON and settings as their id.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use crate::Provider;

impl Serialize for Provider {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.id())
    }
}

impl<'de> Deserialize<'de> for Provider {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let id = String::deserialize(deserializer)?;
        Provider::named(&id).ok_or_else(|| {
            let all: Vec<_> = Provider::ALL.iter().map(|provider| provider.id()).collect();
            D::Error::custom(format!("there is no provider `{id}`: there are {}", all.join(", ")))
        })
    }
}
