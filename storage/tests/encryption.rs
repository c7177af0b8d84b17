//! Keys of an encrypted store, and the conversion of a plain one. `damage` and `engine_conformance` run on encrypted stores too.

use std::path::Path;

use meridian_storage::encryption::{KeyId, Keyring, store_files};
use meridian_storage::{ActiveVersion, Batch, Engine, Reader, RocksEngine, RocksOptions, Space, StorageError, Version};

const OLD: [u8; 32] = [1; 32];
const NEW: [u8; 32] = [2; 32];

fn open(dir: &Path, secrets: &[[u8; 32]]) -> Result<RocksEngine, StorageError> {
    RocksEngine::open_with(dir, &RocksOptions { min_free_bytes: 1 << 20, ..RocksOptions::default() }, &Keyring::new(secrets))
}

fn write(engine: &RocksEngine, key: &'static str) {
    for space in Space::ALL {
        let mut batch = Batch::new();
        batch.put(space, key, "value");
        if space == Space::Log { engine.append(&batch) } else { engine.apply(&batch) }.unwrap();
    }
    engine.sync().unwrap();
    engine.flush().unwrap();
}

fn has(engine: &RocksEngine, key: &str) -> bool {
    Space::ALL.into_iter().all(|space| engine.get(space, key.as_bytes()).unwrap().is_some())
}

fn is_under(dir: &Path, secret: &[u8; 32]) -> bool {
    store_files(dir).unwrap().iter().all(|file| file.keys == [KeyId::of(secret); 2])
}

fn refusal(dir: &Path, secrets: &[[u8; 32]]) -> String {
    match open(dir, secrets) {
        Err(StorageError::Format(why)) => why,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_wrong_or_missing_key_is_named_and_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    write(&open(dir.path(), &[OLD]).unwrap(), "first");
    let needed = format!("encrypted under key {}", KeyId::of(&OLD));
    assert!(refusal(dir.path(), &[]).ends_with(&format!("{needed}, and no encryption key was given")));
    assert!(refusal(dir.path(), &[NEW]).ends_with(&format!("{needed}, and the given keys are {}", KeyId::of(&NEW))));
    assert!(matches!(meridian_storage::rocks::examine(dir.path()), Err(StorageError::Format(_))));
    assert!(has(&open(dir.path(), &[OLD]).unwrap(), "first"));
}

#[test]
fn a_rotation_frees_the_old_key() {
    let dir = tempfile::tempdir().unwrap();
    let keys = Keyring::new(&[OLD]);
    let engine = RocksEngine::open_with(dir.path(), &RocksOptions::default(), &keys).unwrap();
    write(&engine, "first");
    assert!((0..10).any(|_| engine.rekey().unwrap()) && is_under(dir.path(), &OLD));
    keys.prepend(&[NEW]);
    write(&engine, "second");
    assert!((0..10).any(|_| engine.rekey().unwrap()) && is_under(dir.path(), &NEW));
    write(&engine, "third");
    drop(engine);
    let engine = open(dir.path(), &[NEW]).unwrap();
    assert!(has(&engine, "first") && has(&engine, "second") && has(&engine, "third"));
}

#[test]
fn a_plain_store_becomes_encrypted_from_version_9_on() {
    let dir = tempfile::tempdir().unwrap();
    write(&open(dir.path(), &[]).unwrap(), "first");
    assert!(refusal(dir.path(), &[OLD]).contains("needs version 9"));
    write(&open(dir.path(), &[]).unwrap(), "second");
    ActiveVersion::of_store(dir.path()).unwrap().raise(Version(9)).unwrap();

    let engine = open(dir.path(), &[OLD]).unwrap();
    assert!(has(&engine, "first") && !is_under(dir.path(), &OLD));
    assert!((0..10).any(|_| engine.rekey().unwrap()) && is_under(dir.path(), &OLD));
    assert!(has(&engine, "first") && has(&engine, "second"));
    assert!(std::fs::read_to_string(dir.path().join("STORE")).unwrap().contains("\nformat 4\n"));
}
