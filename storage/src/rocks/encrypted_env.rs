//! Gives RocksDB the file system of `encrypted_env.cc`, and gives that the keys and the cipher.
#![allow(unsafe_code)]

use std::{ptr, slice};

use librocksdb_sys::rocksdb_env_t;
use rocksdb::{Env, LogLevel, Options};

use crate::encryption::{FileCipher, HEADER_BYTES, Keyring};

#[repr(C)]
struct Callbacks {
    keyring: *mut Keyring,
    header_bytes: u64,
    release_keyring: unsafe extern "C" fn(*mut Keyring),
    create_cipher: unsafe extern "C" fn(*const Keyring, *mut u8) -> *mut FileCipher,
    open_cipher: unsafe extern "C" fn(*const Keyring, *const u8, usize, *mut *mut FileCipher) -> bool,
    apply_cipher: unsafe extern "C" fn(*const FileCipher, u64, *mut u8, usize) -> bool,
    release_cipher: unsafe extern "C" fn(*mut FileCipher),
}

// The C++ side treats both pointee types as opaque.
#[allow(improper_ctypes)]
unsafe extern "C" {
    fn meridian_encrypted_env(callbacks: *const Callbacks) -> *mut rocksdb_env_t;
}

/// Has a database with these options encrypt its files, if there is a key. Returns the environment that `options` then owns.
pub(super) fn encrypt(options: &mut Options, keys: &Keyring) -> Option<*const rocksdb_env_t> {
    keys.current()?;
    let callbacks = Callbacks {
        keyring: Box::into_raw(Box::new(keys.clone())),
        header_bytes: HEADER_BYTES as u64,
        release_keyring: release,
        create_cipher,
        open_cipher,
        apply_cipher,
        release_cipher: release,
    };
    // SAFETY: the function copies the callbacks and returns a new environment, which `Env` then owns.
    let (raw, env) = unsafe {
        let raw = meridian_encrypted_env(&callbacks);
        (raw, Env::from_raw(raw))
    };
    options.set_env(&env);
    // RocksDB's own log is plain text, and its lower levels print keys of rows.
    options.set_log_level(LogLevel::Error);
    Some(raw.cast_const())
}

unsafe extern "C" fn release<T>(boxed: *mut T) {
    // SAFETY: the caller returns, once, a pointer that this module took from a box.
    drop(unsafe { Box::from_raw(boxed) });
}

/// Null on failure.
unsafe extern "C" fn create_cipher(keys: *const Keyring, header: *mut u8) -> *mut FileCipher {
    // SAFETY: the file system owns the keyring, and passes a buffer of `HEADER_BYTES`.
    let (keys, header) = unsafe { (&*keys, &mut *header.cast::<[u8; HEADER_BYTES]>()) };
    keys.create_cipher(header).map_or(ptr::null_mut(), |cipher| Box::into_raw(Box::new(cipher)))
}

/// Leaves `cipher` as it is for a plain file. False if the key is missing.
unsafe extern "C" fn open_cipher(keys: *const Keyring, header: *const u8, length: usize, cipher: *mut *mut FileCipher) -> bool {
    // SAFETY: the file system owns the keyring, and passes `length` bytes and a pointer to a variable.
    let (keys, header, cipher) = unsafe { (&*keys, slice::from_raw_parts(header, length), &mut *cipher) };
    let Ok(opened) = keys.open_cipher(header) else { return false };
    if let Some(opened) = opened {
        *cipher = Box::into_raw(Box::new(opened));
    }
    true
}

unsafe extern "C" fn apply_cipher(cipher: *const FileCipher, offset: u64, data: *mut u8, length: usize) -> bool {
    // SAFETY: the file owns the cipher, and passes a buffer of `length` bytes that nothing else uses during the call.
    unsafe { (*cipher).apply(offset, slice::from_raw_parts_mut(data, length)) }.is_ok()
}
