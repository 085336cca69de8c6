//! File system calls that Node lacks.

use napi_derive::napi;

/// The fragment size (`f_frsize`) of the file system that holds `path`, in bytes; 0 if unknown.
#[napi(catch_unwind)]
pub fn fragment_bytes(path: &[u8]) -> i64 {
    fragment_of(path).unwrap_or(0)
}

#[cfg(target_os = "linux")]
fn fragment_of(path: &[u8]) -> Option<i64> {
    let path = std::ffi::CString::new(path).ok()?;
    let mut found = std::mem::MaybeUninit::<libc::statvfs>::uninit();
    // SAFETY: the path is NUL-terminated, and a successful call initialises the whole structure.
    let found =
        unsafe { (libc::statvfs(path.as_ptr(), found.as_mut_ptr()) == 0).then(|| found.assume_init()) }?;
    i64::try_from(found.f_frsize).ok()
}

#[cfg(not(target_os = "linux"))]
fn fragment_of(_path: &[u8]) -> Option<i64> {
    None
}

/// Preallocates bytes `from` to `to` of an open file, extending it. False if that is unsupported or the disk is full.
#[napi(catch_unwind)]
pub fn allocate_blocks(file: i32, from: i64, to: i64) -> bool {
    allocate(file, from, to)
}

#[cfg(target_os = "linux")]
fn allocate(file: i32, from: i64, to: i64) -> bool {
    // SAFETY: numbers alone are passed; a file that is not open is an error of the call.
    unsafe { libc::fallocate64(file, 0, from, to - from) == 0 }
}

#[cfg(not(target_os = "linux"))]
fn allocate(_file: i32, _from: i64, _to: i64) -> bool {
    false
}
