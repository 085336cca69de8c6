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

/// An existing path with the short (8.3) name of each part that has one. Null if Windows does not tell, and elsewhere.
#[napi(catch_unwind)]
pub fn short_path(path: String) -> Option<String> {
    short_path_of(&path)
}

#[cfg(windows)]
fn short_path_of(path: &str) -> Option<String> {
    use windows_sys::Win32::Storage::FileSystem::GetShortPathNameW;
    const LONGEST_PATH: u32 = 32_768;
    let long: Vec<u16> = path.encode_utf16().chain([0]).collect();
    let mut short = vec![0; LONGEST_PATH as usize];
    // SAFETY: `long` is NUL-terminated, and `short` is as long as the call is told.
    let length = unsafe { GetShortPathNameW(long.as_ptr(), short.as_mut_ptr(), LONGEST_PATH) };
    String::from_utf16(short.get(..length as usize)?).ok().filter(|short| !short.is_empty())
}

#[cfg(not(windows))]
fn short_path_of(_path: &str) -> Option<String> {
    None
}

/// True if the system's calls read the bytes of a path as UTF-8. Windows does only if that is its code page.
#[napi(catch_unwind)]
pub fn paths_are_utf8() -> bool {
    code_page_is_utf8()
}

#[cfg(windows)]
fn code_page_is_utf8() -> bool {
    use windows_sys::Win32::Globalization::{CP_UTF8, GetACP};
    // SAFETY: it takes nothing and returns a number.
    unsafe { GetACP() == CP_UTF8 }
}

#[cfg(not(windows))]
fn code_page_is_utf8() -> bool {
    true
}
