//! Gives RocksDB the file system of `metered_env.cc`, which passes the reads of data files through a [`ReadMeter`].
#![allow(unsafe_code)]

use std::ffi::c_void;
use std::ptr;
use std::sync::Arc;

use librocksdb_sys::rocksdb_env_t;
use rocksdb::{Env, Options};

use super::encrypted_env;
use super::read_meter::ReadMeter;
use crate::encryption::Keyring;

type Read = unsafe extern "C" fn(*mut c_void);

#[repr(C)]
struct MeterCallbacks {
    meter: *const ReadMeter,
    release_meter: unsafe extern "C" fn(*const ReadMeter),
    measure: unsafe extern "C" fn(*const ReadMeter, usize, Read, *mut c_void),
}

// The C++ side treats the meter as opaque.
#[allow(improper_ctypes)]
unsafe extern "C" {
    fn meridian_metered_env(base: *const rocksdb_env_t, callbacks: *const MeterCallbacks) -> *mut rocksdb_env_t;
}

/// Has a database with these options read through `meter`, and encrypt its files if there is a key.
pub(super) fn install(options: &mut Options, keys: &Keyring, meter: Arc<ReadMeter>) {
    let base = encrypted_env::encrypt(options, keys).unwrap_or(ptr::null());
    let callbacks = MeterCallbacks { meter: Arc::into_raw(meter), release_meter, measure };
    // SAFETY: `options` owns `base` until `set_env`. The function shares its file system, copies the callbacks, and returns a new environment.
    let env = unsafe { Env::from_raw(meridian_metered_env(base, &callbacks)) };
    options.set_env(&env);
}

unsafe extern "C" fn release_meter(meter: *const ReadMeter) {
    // SAFETY: the caller returns, once, the pointer that `install` took from an `Arc`.
    drop(unsafe { Arc::from_raw(meter) });
}

unsafe extern "C" fn measure(meter: *const ReadMeter, bytes: usize, read: Read, context: *mut c_void) {
    // SAFETY: the file keeps the meter alive, and `context` is valid for `read` on this thread during the call.
    unsafe { (*meter).measure(bytes, || read(context)) }
}
