//! Extensions that are built in: their functions are in the registry like all others (`data/extension_proc.txt`), and their types among the built-in ones.
//! `CREATE EXTENSION` only notes that a database has one (`ddl::extension`). The newer ones cannot be called without it (`registry::needs_extension`).

pub(super) mod amcheck;
mod citexts;
mod crypto;
mod cubes;
mod earth;
mod fuzzy;
mod hstore_rows;
mod hstores;
mod int_arrays;
mod ltrees;
pub(super) mod tablefunc;
pub(super) mod trigrams;
mod unaccents;
mod uuids;
mod vectors;

pub(super) use unaccents::unaccent;

use super::args::Entry;

pub(super) const TOPICS: &[&[Entry]] = &[
    amcheck::ENTRIES,
    citexts::COMPARISON,
    citexts::ENTRIES,
    crypto::ENTRIES,
    cubes::COMPARISON,
    cubes::ENTRIES,
    earth::ENTRIES,
    fuzzy::ENTRIES,
    hstores::COMPARISON,
    hstores::ENTRIES,
    hstore_rows::ENTRIES,
    int_arrays::ENTRIES,
    ltrees::COMPARISON,
    ltrees::ENTRIES,
    tablefunc::ENTRIES,
    trigrams::ENTRIES,
    unaccents::ENTRIES,
    uuids::ENTRIES,
    vectors::COMPARISON,
    vectors::ENTRIES,
];
