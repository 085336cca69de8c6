//! Exclusive file locks.

use std::{
    collections::HashMap,
    fs::{File, TryLockError},
    io,
    sync::{LazyLock, Mutex, PoisonError},
};

use napi_derive::napi;

/// Locked files by path. Closing a file unlocks it, and so does any exit of the process.
static HELD: LazyLock<Mutex<HashMap<String, File>>> = LazyLock::new(Mutex::default);

/// Locks an existing file until `unlock_file`. Returns 0, 1 if this or another process has the lock, or -1 if it cannot
/// be locked.
#[napi(catch_unwind)]
pub fn lock_file(path: String) -> i32 {
    match lock(&path) {
        Ok(file) => {
            HELD.lock().unwrap_or_else(PoisonError::into_inner).insert(path, file);
            0
        }
        Err(TryLockError::WouldBlock) => 1,
        Err(TryLockError::Error(_)) => -1,
    }
}

/// Releases the lock that `lock_file` took under this path.
#[napi(catch_unwind)]
pub fn unlock_file(path: String) {
    HELD.lock().unwrap_or_else(PoisonError::into_inner).remove(&path);
}

fn lock(path: &str) -> Result<File, TryLockError> {
    let file = open(path).map_err(TryLockError::Error)?;
    file.try_lock()?;
    Ok(file)
}

fn open(path: &str) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}
