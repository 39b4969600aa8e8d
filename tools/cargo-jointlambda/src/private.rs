//! Functions for the fuzz targets of this repository. They may change at any time.

use jointlambda_settings::description::Description;
use serde_json::Value;

use crate::{
    package::{described::Described, elf, platform::Provider, settings::Settings},
    render::terraform::{self, Place},
};

/// Whether these bytes are a program for Linux that can be inspected.
pub fn is_program(bytes: &[u8]) -> bool {
    elf::needs(bytes).is_ok()
}

/// The documents of a workflow that contain text from its `jointlambda.toml`: for each cloud, the call of its
/// store and its functions. `None` if the file is refused.
pub fn documents(file: &str, description: &Description) -> Option<Vec<String>> {
    let described = Described::from(description.clone());
    let settings = Settings::complete(file, &described, None).ok()?;
    let described = described.placed(&settings);
    let mut documents = Vec::new();
    for &provider in Provider::ALL {
        let Ok(writer) = terraform::writer(provider) else { continue };
        let described = described.clone().for_provider(provider);
        for (cloud, region) in described.clouds() {
            let place = Place {
                cloud,
                region,
                zip: "bootstrap.zip",
                zip_sha256: &[0; 32],
                zip_crc64: 0,
                image_tag: "0123",
                runtime: "custom",
                architecture: "x86_64",
            };
            let store = (writer.store_arguments)(&described, &settings, cloud);
            let store = Value::Object(writer.root.call_store(region, store));
            let functions = (writer.functions)(&described, &settings, &place);
            documents.extend([store, functions].iter().map(terraform::text));
            documents.extend(writer.beside.map(|(_, write)| write(&described, &settings, &place)));
        }
    }
    Some(documents)
}
