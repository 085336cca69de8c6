//! Process exit, resource limits and closed pipes.

use napi_derive::napi;

/// Exits at once with this code. Node's own exit joins the thread pool, and hangs if a thread is stuck on a disk or
/// database.
#[napi(catch_unwind)]
pub fn end_process(code: i32) {
    // SAFETY: it takes no pointer, runs no code of this process any more, and does not return.
    unsafe { libc::_exit(code) }
}

/// Returns freed memory from the C library to the system. Runs in its own thread, since it may take a while.
#[napi(catch_unwind)]
pub fn release_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        // SAFETY: it takes no pointer, and touches only free memory, under the library's locks. Skipped if no thread
        // can be started.
        let _ = std::thread::Builder::new().spawn(|| unsafe { libc::malloc_trim(0) });
    }
}

/// Makes the C library return large blocks to the system as soon as they are freed. glibc begins that way, but raises
/// its thresholds to the largest block seen. Each thread's arena then keeps megabytes that `malloc_trim` cannot reach.
#[napi(catch_unwind)]
pub fn release_large_blocks() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    for threshold in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: it takes no pointer, and sets a number that only steers later allocations.
        unsafe { libc::mallopt(threshold, 128 * 1024) };
    }
}

/// The limit of open files, sockets included; 0 if unknown.
#[napi(catch_unwind)]
pub fn open_files_limit() -> f64 {
    files_limit()
}

#[cfg(unix)]
fn files_limit() -> f64 {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a whole rlimit, which the call fills.
    let failed = unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) } != 0;
    if failed || limit.rlim_cur == libc::RLIM_INFINITY { 0.0 } else { limit.rlim_cur as f64 }
}

#[cfg(not(unix))]
fn files_limit() -> f64 {
    0.0
}

/// True if `file` is a pipe or socket whose reader has closed it. Writes nothing and does not wait. False on Windows.
#[napi(catch_unwind)]
pub fn is_reader_gone(file: i32) -> bool {
    reader_gone(file)
}

#[cfg(unix)]
fn reader_gone(file: i32) -> bool {
    // macOS reports a hang-up only if some event was asked for.
    let mut polled = libc::pollfd { fd: file, events: libc::POLLOUT, revents: 0 };
    // SAFETY: `polled` is one whole pollfd, and the call is told of one.
    let ready = unsafe { libc::poll(&mut polled, 1, 0) };
    ready > 0 && polled.revents & (libc::POLLERR | libc::POLLHUP) != 0
}

#[cfg(not(unix))]
fn reader_gone(_file: i32) -> bool {
    false
}
