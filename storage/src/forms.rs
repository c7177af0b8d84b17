//! The shapes of types that travel between releases or stay on disks, for the tests of the crates that have them.
//!
//! Such types are postcard, which has neither names nor lengths. If a struct gets one field more, or an enum's variant another place, the release before
//! reads nonsense. So each crate keeps a file with a line for every struct and every variant, as the release before has them. All of those lines must
//! still be true. New types, and new variants at the end of an enum, are new lines and harm nobody. A new field goes behind the old bytes
//! (`meridian_storage::grown`).
//!
//! `MERIDIAN_FORMS=DIR` writes such files to a directory, under the names of the crates' own. They are for a new release, when nobody runs the oldest any
//! more.

use std::collections::BTreeSet;
use std::path::Path;

use serde_reflection::{ContainerFormat, Registry, Samples, Tracer, TracerConfig};

/// Follows types into all that they consist of.
pub struct Shapes(Tracer);

impl Shapes {
    pub fn new() -> Self {
        Shapes(Tracer::new(TracerConfig::default()))
    }

    /// Adds a type. Enums inside of others are to be added themselves as well: only then are all of their variants seen.
    #[must_use]
    pub fn with<T: serde::de::DeserializeOwned>(mut self) -> Self {
        let traced = self.0.trace_type::<T>(&Samples::new());
        assert!(traced.is_ok(), "{}: {:?}", std::any::type_name::<T>(), traced.err());
        self
    }

    /// Compares with the file.
    pub fn check(self, file: &Path) {
        let registry = self.0.registry().unwrap_or_else(|error| panic!("an enum is to be added: {error}"));
        let lines = lines(&registry);
        let changed: Vec<_> = before(file, &lines).difference(&lines).cloned().collect();
        assert!(changed.is_empty(), "the release before, with which nodes must live, has these otherwise:\n{}", changed.join("\n"));
    }
}

/// The lines that the release before has written, after having written those of today elsewhere if asked to.
pub fn before(file: &Path, today: &BTreeSet<String>) -> BTreeSet<String> {
    if let Some(dir) = std::env::var_os("MERIDIAN_FORMS") {
        let file = std::path::absolute(file).unwrap();
        let name = file.strip_prefix("/").unwrap_or(&file).to_string_lossy().replace('/', ".");
        std::fs::write(Path::new(&dir).join(name), today.iter().map(|line| format!("{line}\n")).collect::<String>()).unwrap();
    }
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    text.lines().map(str::to_owned).collect()
}

fn lines(registry: &Registry) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for (name, format) in registry {
        match format {
            ContainerFormat::Enum(variants) => {
                lines.extend(variants.iter().map(|(number, variant)| format!("{name}::{number} {} {:?}", variant.name, variant.value)));
            }
            other => drop(lines.insert(format!("{name} {other:?}"))),
        }
    }
    lines
}
