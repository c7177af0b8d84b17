//! Every file that a store has, damaged in every way: each time all is there, or the store is refused and says which file it is. Never is there less.
//!
//! A store that a process has left by `kill -9` is a copy of its directory while it runs (as in `engine_conformance`).

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use meridian_clock::{Entropy, Rng};
use meridian_storage::encryption::Keyring;
use meridian_storage::rocks::{self, Trouble};
use meridian_storage::{Batch, Engine, Reader, RocksEngine, RocksOptions, Space, StorageError};
use rand::Rng as _;

const PAGE: usize = 4096;

macro_rules! plain_and_encrypted {
    ($($name:ident),* $(,)?) => {
        mod plain { $(#[test] fn $name() { super::$name(&super::Keyring::default()); })* }
        mod encrypted { $(#[test] fn $name() { super::$name(&super::Keyring::new(&[[7; 32]])); })* }
    };
}

plain_and_encrypted!(
    whatever_is_damaged_is_named_or_made_no_difference,
    a_torn_last_group_is_no_damage,
    damage_that_is_read_ends_the_store,
    a_damaged_log_opens_when_the_loss_is_accepted,
    a_store_opens_after_a_space_has_lost_its_only_file,
    a_store_is_put_aside_and_taken_back,
    a_store_of_more_than_a_thousand_files_works,
);

fn small() -> RocksOptions {
    RocksOptions { block_cache_bytes: 1 << 20, memtable_bytes: 1 << 20, min_free_bytes: 1 << 20, ..RocksOptions::default() }
}

fn key(n: u32) -> Bytes {
    Bytes::from(format!("key {n:05}"))
}

/// Appends the records `numbers` to the log, with contents that no compression makes small.
fn append(engine: &RocksEngine, numbers: std::ops::Range<u32>, rng: &mut Rng) {
    for n in numbers {
        let mut batch = Batch::new();
        let bytes: Vec<u8> = (0..rng.random_range(100..2500)).map(|_| rng.random()).collect();
        batch.put(Space::Log, key(n), bytes);
        engine.append(&batch).unwrap();
    }
}

/// Applies one key to every other space.
fn apply(engine: &RocksEngine, numbers: std::ops::Range<u32>) {
    let mut batch = Batch::new();
    for n in numbers {
        [Space::Data, Space::Lock, Space::Meta].into_iter().for_each(|space| batch.put(space, key(n), format!("{space:?} {n}").repeat(40)));
    }
    engine.apply(&batch).unwrap();
}

type Contents = BTreeMap<(Space, Vec<u8>), Vec<u8>>;

/// Everything, or the first error.
fn contents(engine: &RocksEngine) -> Result<Contents, StorageError> {
    let mut found = Contents::new();
    for space in Space::ALL {
        let mut cursor = engine.cursor(space, b"", &[0xff; 16])?;
        cursor.seek_to_first();
        while cursor.valid() {
            found.insert((space, cursor.key().to_vec()), cursor.value().to_vec());
            cursor.next();
        }
        cursor.status()?;
    }
    Ok(found)
}

fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// A store with several logs and data files, and what is in it.
fn store(dir: &Path, keys: &Keyring, rng: &mut Rng) -> (RocksEngine, Contents) {
    let engine = RocksEngine::open_with(dir, &small(), keys).unwrap();
    for round in 0..3 {
        append(&engine, round * 100..round * 100 + 40, rng);
        engine.sync().unwrap();
        apply(&engine, round * 100..round * 100 + 60);
        engine.flush().unwrap();
    }
    for group in 0..8 {
        append(&engine, 1000 + group * 10..1004 + group * 10, rng);
        engine.sync().unwrap();
    }
    let there = contents(&engine).unwrap();
    (engine, there)
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap().is_dir() {
            true => found.extend(files(&entry.path()).into_iter().map(|path| Path::new(&entry.file_name()).join(path))),
            false => found.push(entry.file_name().into()),
        }
    }
    found.sort();
    found
}

/// The ways in which a file of so many bytes is damaged.
fn faults(bytes: usize, rng: &mut Rng) -> Vec<(String, Box<dyn Fn(&Path)>)> {
    let mut all: Vec<(String, Box<dyn Fn(&Path)>)> = vec![("missing".into(), Box::new(|path| fs::remove_file(path).unwrap()))];
    if bytes == 0 {
        return all;
    }
    let mut change = |what: String, change: Box<dyn Fn(&mut Vec<u8>)>| {
        let damage = move |path: &Path| {
            let mut content = fs::read(path).unwrap();
            change(&mut content);
            fs::write(path, content).unwrap();
        };
        all.push((what, Box::new(damage)));
    };
    for at in [0, bytes / 2, bytes - 1, rng.random_range(0..bytes), rng.random_range(0..bytes)] {
        let bit = rng.random_range(0..8);
        change(format!("bit {bit} of byte {at} flipped"), Box::new(move |content| content[at] ^= 1 << bit));
    }
    for page in [0, rng.random_range(0..bytes) / PAGE, (bytes - 1) / PAGE] {
        let end = (page * PAGE + PAGE).min(bytes);
        change(format!("page {page} zeroed"), Box::new(move |content| content[page * PAGE..end].fill(0)));
    }
    for end in [0, rng.random_range(0..bytes), bytes - 1] {
        change(format!("cut to {end}"), Box::new(move |content| content.truncate(end)));
    }
    all
}

/// Opens the store and reads everything. What is refused must name the file.
fn open_and_read(dir: &Path, keys: &Keyring) -> Result<Contents, StorageError> {
    contents(&RocksEngine::open_with(dir, &small(), keys)?)
}

fn table(dir: &Path, keys: &Keyring, there: &Contents, rng: &mut Rng) -> BTreeMap<String, (usize, usize)> {
    let mut outcomes: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    for file in files(dir) {
        let name = file.file_name().unwrap().to_str().unwrap().to_owned();
        let kind = match name.rsplit_once(['.', '-']) {
            Some((_, "log")) => "write-ahead log".to_owned(),
            Some((_, "sst")) => "data file".to_owned(),
            Some((kind, _)) => kind.to_owned(),
            None => name.clone(),
        };
        for (fault, damage) in faults(fs::metadata(dir.join(&file)).unwrap().len() as usize, rng) {
            let copy = tempfile::tempdir().unwrap();
            copy_dir(dir, copy.path());
            damage(&copy.path().join(&file));
            let outcome = outcomes.entry(kind.clone()).or_default();
            match open_and_read(copy.path(), keys) {
                Ok(found) => {
                    assert!(found == *there, "{name}, {fault}: {} of {} keys are there, and nobody says so", found.len(), there.len());
                    outcome.0 += 1;
                }
                Err(StorageError::Corruption(what) | StorageError::Format(what)) => {
                    let named = what.contains(&name) || name == "STORE" || name.ends_with(".sst") && what.contains("a data file (.sst)");
                    assert!(named, "{name}, {fault}: refused without its name: {what}");
                    outcome.1 += 1;
                }
                Err(other) => panic!("{name}, {fault}: {other:?}"),
            }
        }
    }
    outcomes
}

fn whatever_is_damaged_is_named_or_made_no_difference(keys: &Keyring) {
    let mut rng = Entropy::seeded(17).rng();
    let dir = tempfile::tempdir().unwrap();
    let (engine, there) = store(dir.path(), keys, &mut rng);
    let killed = tempfile::tempdir().unwrap();
    copy_dir(dir.path(), killed.path());
    drop(engine);
    for (ended, dir) in [("by kill -9", killed.path()), ("cleanly", dir.path())] {
        for (kind, (whole, refused)) in table(dir, keys, &there, &mut rng) {
            println!("ended {ended:<10} {kind:<16} all there {whole:>3}, refused {refused:>3}");
        }
    }
}

/// Of the last group that was not synced anything may be missing after a power cut; what was synced is there, and nothing stands behind a hole.
fn a_torn_last_group_is_no_damage(keys: &Keyring) {
    let mut rng = Entropy::seeded(5).rng();
    let dir = tempfile::tempdir().unwrap();
    let (engine, synced) = store(dir.path(), keys, &mut rng);
    let witness = fs::read(dir.path().join("WITNESS")).unwrap();
    let log = |dir: &Path| files(dir).into_iter().rfind(|file| file.extension().is_some_and(|e| e == "log")).unwrap();
    let before = fs::metadata(dir.path().join(log(dir.path()))).unwrap().len() as usize;
    // Two hundred kilobytes that reach the disk by themselves, as it were.
    append(&engine, 2000..2150, &mut rng);
    engine.sync().unwrap();
    let cut = tempfile::tempdir().unwrap();
    copy_dir(dir.path(), cut.path());
    fs::write(cut.path().join("WITNESS"), witness).unwrap();
    let path = cut.path().join(log(cut.path()));
    let whole = fs::read(&path).unwrap();
    assert!(whole.len() > before + 100_000);
    for round in 0..12 {
        let copy = tempfile::tempdir().unwrap();
        copy_dir(cut.path(), copy.path());
        let mut torn = whole.clone();
        for _ in 0..rng.random_range(1..5) {
            let at = rng.random_range(before..whole.len());
            let end = (at / PAGE * PAGE + PAGE).min(whole.len());
            torn[at..end].fill(0);
        }
        if round % 3 == 0 {
            torn.truncate(rng.random_range(before..whole.len()));
        }
        fs::write(copy.path().join(log(copy.path())), torn).unwrap();
        let found = open_and_read(copy.path(), keys).unwrap();
        let numbers: Vec<u32> = found
            .keys()
            .filter(|(space, key)| *space == Space::Log && key.as_slice() >= b"key 02000".as_slice())
            .map(|(_, key)| std::str::from_utf8(&key[4..]).unwrap().parse().unwrap())
            .collect();
        assert!(synced.iter().all(|(key, value)| found.get(key) == Some(value)), "round {round}");
        assert!(
            numbers.iter().copied().eq(2000..2000 + numbers.len() as u32),
            "round {round}: something stands behind a hole: {numbers:?}"
        );
        // And it is opened again, and written to, as if nothing had been.
        let engine = RocksEngine::open_with(copy.path(), &small(), keys).unwrap();
        append(&engine, 3000..3003, &mut rng);
        engine.sync().unwrap();
        drop(engine);
        assert_eq!(open_and_read(copy.path(), keys).unwrap().len(), found.len() + 3);
    }
}

/// A flipped bit in a data file is found by whoever reads it, and by the slow check; the store is not opened again until somebody has looked.
fn damage_that_is_read_ends_the_store(keys: &Keyring) {
    let mut rng = Entropy::seeded(3).rng();
    let dir = tempfile::tempdir().unwrap();
    let (engine, there) = store(dir.path(), keys, &mut rng);
    drop(engine);
    let data = files(dir.path()).into_iter().find(|file| file.extension().is_some_and(|e| e == "sst")).unwrap();
    let path = dir.path().join(&data);
    let whole = fs::read(&path).unwrap();
    let mut flipped = whole.clone();
    flipped[100 + keys.current().map_or(0, |_| PAGE)] ^= 4;
    fs::write(&path, &flipped).unwrap();
    let engine = RocksEngine::open_with(dir.path(), &small(), keys).unwrap();
    // As often as there are spaces, and once more.
    (0..5).for_each(|_| engine.tend(std::time::Duration::from_secs(60)));
    let name = data.file_name().unwrap().to_str().unwrap();
    assert!(matches!(engine.trouble(), Some(Trouble::Damaged(what)) if what.contains(name)), "{:?}", engine.trouble());
    drop(engine);
    let refused = RocksEngine::open_with(dir.path(), &small(), keys).map(drop);
    assert!(matches!(&refused, Err(StorageError::Corruption(what)) if what.contains(name)), "{refused:?}");
    let damaged = rocks::read_all_with(dir.path(), &small(), keys).unwrap();
    assert_eq!(damaged.iter().map(|file| file.name.as_str()).collect::<Vec<_>>(), [data.to_str().unwrap()]);

    // What is left of it opens, without that file.
    let seen = rocks::examine_with(dir.path(), keys).unwrap();
    let kept = rocks::accept_loss_with(dir.path(), &seen.damage.unwrap(), &damaged, keys).unwrap();
    assert_eq!(fs::read(kept.join(name)).unwrap(), flipped);
    let found = open_and_read(dir.path(), keys).unwrap();
    assert!(
        found.len() < there.len() && found.iter().all(|(key, value)| there.get(key) == Some(value)),
        "{} of {}",
        found.len(),
        there.len()
    );
    assert!(found.len() > there.len() / 3, "{} of {}", found.len(), there.len());
}

/// A bit in the middle of the synced log: refused, with what is lost; then what comes before it is there, and everything in the other spaces.
fn a_damaged_log_opens_when_the_loss_is_accepted(keys: &Keyring) {
    let mut rng = Entropy::seeded(9).rng();
    let dir = tempfile::tempdir().unwrap();
    let (engine, there) = store(dir.path(), keys, &mut rng);
    let killed = tempfile::tempdir().unwrap();
    copy_dir(dir.path(), killed.path());
    drop(engine);
    let log = files(killed.path()).into_iter().find(|file| file.extension().is_some_and(|e| e == "log")).unwrap();
    let path = killed.path().join(&log);
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    let damage = rocks::examine_with(killed.path(), keys).unwrap().damage.unwrap();
    let loss = damage.log.as_ref().unwrap();
    assert!(loss.records > 32 && loss.since.is_some() && loss.prefixes.contains(b"key 0010"), "{damage:?}");
    assert!(damage.files[0].name.ends_with(log.to_str().unwrap()), "{damage}");
    rocks::accept_loss_with(killed.path(), &damage, &[], keys).unwrap();
    let found = open_and_read(killed.path(), keys).unwrap();
    let (log, state): (Vec<_>, Vec<_>) = found.keys().partition(|(space, _)| *space == Space::Log);
    assert_eq!(state.len(), there.keys().filter(|(space, _)| *space != Space::Log).count());
    assert!((1..40).contains(&log.len()) && log.iter().enumerate().all(|(n, (_, at))| *at == key(n as u32)), "{log:?}");
}

fn a_store_opens_after_a_space_has_lost_its_only_file(keys: &Keyring) {
    let dir = tempfile::tempdir().unwrap();
    let engine = RocksEngine::open_with(dir.path(), &small(), keys).unwrap();
    apply(&engine, 0..10);
    engine.flush().unwrap();
    drop(engine);
    let data = files(dir.path()).into_iter().find(|file| file.extension().is_some_and(|e| e == "sst")).unwrap();
    fs::remove_file(dir.path().join(data)).unwrap();
    let damage = rocks::examine_with(dir.path(), keys).unwrap().damage.unwrap();
    rocks::accept_loss_with(dir.path(), &damage, &[], keys).unwrap();
    assert_eq!(open_and_read(dir.path(), keys).unwrap().len(), 20);
}

/// A store that is put aside leaves room for a new one, and can be taken back.
fn a_store_is_put_aside_and_taken_back(keys: &Keyring) {
    let dir = tempfile::tempdir().unwrap();
    let (engine, there) = store(dir.path(), keys, &mut Entropy::seeded(1).rng());
    let id = engine.store_id();
    assert!(rocks::set_aside(dir.path()).is_err(), "it is in use");
    drop(engine);
    assert_eq!(rocks::aside(dir.path()).unwrap(), None);
    let aside = rocks::set_aside(dir.path()).unwrap();
    assert_eq!(rocks::aside(dir.path()).unwrap().as_ref(), Some(&aside));
    let new = RocksEngine::open_with(dir.path(), &small(), keys).unwrap();
    assert_ne!(new.store_id(), id);
    assert!(contents(&new).unwrap().is_empty());
    drop(new);
    rocks::take_back(dir.path(), &aside).unwrap();
    assert_eq!(open_and_read(dir.path(), keys).unwrap(), there);
}

/// More data files than may be open at a time.
fn a_store_of_more_than_a_thousand_files_works(keys: &Keyring) {
    let dir = tempfile::tempdir().unwrap();
    let options = RocksOptions { open_files_max: 64, file_bytes: 4 << 10, ..small() };
    let engine = RocksEngine::open_with(dir.path(), &options, keys).unwrap();
    let mut rng = Entropy::seeded(2).rng();
    for lot in 0..30 {
        let mut batch = Batch::new();
        for n in 0..250 {
            batch.put(Space::Meta, key(lot * 250 + n), (0..3000).map(|_| rng.random()).collect::<Vec<u8>>());
        }
        engine.apply(&batch).unwrap();
        engine.flush().unwrap();
    }
    engine.compact(Space::Meta, b"", &[0xff]).unwrap();
    let count = || files(dir.path()).into_iter().filter(|file| file.extension().is_some_and(|e| e == "sst")).count();
    assert!(count() > 1000, "{} files", count());
    let open = fs::read_dir("/proc/self/fd").unwrap().filter_map(|fd| fs::read_link(fd.ok()?.path()).ok());
    let open = open.filter(|path| path.starts_with(dir.path()) && path.extension().is_some_and(|e| e == "sst")).count();
    assert!(open <= 64, "{open} data files are open");
    assert_eq!(contents(&engine).unwrap().len(), 30 * 250);
}
