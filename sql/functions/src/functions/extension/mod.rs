//! Extensions that are built in: their functions are in the registry like all others (`data/extension_proc.txt`), and their types among the built-in ones.
//! `CREATE EXTENSION` only notes that a database has one (`ddl::extension`).

pub(super) mod amcheck;
mod citexts;
mod crypto;
mod hstores;
pub(super) mod trigrams;
mod unaccents;
mod uuids;

use super::args::Entry;

pub(super) const TOPICS: &[&[Entry]] = &[
    amcheck::ENTRIES,
    citexts::COMPARISON,
    citexts::ENTRIES,
    crypto::ENTRIES,
    hstores::COMPARISON,
    hstores::ENTRIES,
    trigrams::ENTRIES,
    unaccents::ENTRIES,
    uuids::ENTRIES,
];
