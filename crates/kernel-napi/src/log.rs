//! Log engines by handle. File I/O runs on libuv's thread pool; a batch is copied before its call returns.
//!
//! A failure is an error whose message begins with its kind: `full: …`.

use napi::bindgen_prelude::{Array, AsyncTask, BufferSlice, ToNapiValue, TypeName};
use napi::{Env, Error, ScopedTask};
use napi_derive::napi;
use rotunda_log::{Batch, Calls, Fault, Kind, Log, Page, Row};
use std::{
    collections::HashMap,
    fs::File,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{Arc, LazyLock, Mutex, PoisonError},
};

#[derive(Default)]
struct Logs {
    open: HashMap<u32, Arc<Log>>,
    last: u32,
}

static LOGS: LazyLock<Mutex<Logs>> = LazyLock::new(Mutex::default);

const CALLS: Calls = Calls { sync, disk_space, read_now, ..Calls::DEFAULT };

fn with_logs<T>(call: impl FnOnce(&mut Logs) -> T) -> T {
    call(&mut LOGS.lock().unwrap_or_else(PoisonError::into_inner))
}

fn log_of(handle: u32) -> napi::Result<Arc<Log>> {
    with_logs(|logs| logs.open.get(&handle).cloned()).ok_or_else(unknown)
}

fn unknown() -> Error {
    Error::from_reason("closed: there is no such log")
}

fn failure(fault: Fault) -> Error {
    Error::from_reason(format!("{}: {fault}", format!("{:?}", fault.kind).to_lowercase()))
}

/// Runs on a thread of the pool.
pub struct Work<T>(Option<Box<dyn FnOnce() -> Result<T, Fault> + Send>>);

/// Converts a result to a JavaScript value on the main thread.
pub trait Shown: Send + Sized + 'static {
    type Js<'task>: ToNapiValue + TypeName;
    fn show(self, env: &Env) -> napi::Result<Self::Js<'_>>;
}

impl<'task, T: Shown> ScopedTask<'task> for Work<T> {
    type Output = T;
    type JsValue = T::Js<'task>;

    /// A panic here would end the process.
    fn compute(&mut self) -> napi::Result<T> {
        let run = self.0.take().ok_or_else(|| Error::from_reason("unknown: it has run"))?;
        let result = catch_unwind(AssertUnwindSafe(run));
        result.unwrap_or_else(|_| Err(Fault::new(Kind::Unknown, "the log has panicked"))).map_err(failure)
    }

    fn resolve(&mut self, env: &'task Env, output: T) -> napi::Result<T::Js<'task>> {
        output.show(env)
    }
}

fn work<T: Shown>(run: impl FnOnce() -> Result<T, Fault> + Send + 'static) -> AsyncTask<Work<T>> {
    AsyncTask::new(Work(Some(Box::new(run))))
}

impl Shown for u32 {
    type Js<'task> = u32;
    fn show(self, _: &Env) -> napi::Result<u32> {
        Ok(self)
    }
}

impl Shown for Vec<Option<Row>> {
    type Js<'task> = Array<'task>;
    fn show(self, env: &Env) -> napi::Result<Array<'_>> {
        values(env, &self)
    }
}

fn values<'env>(env: &'env Env, rows: &[Option<Row>]) -> napi::Result<Array<'env>> {
    let mut values = env.create_array(rows.len() as u32)?;
    for (at, row) in rows.iter().enumerate() {
        match row {
            Some(row) => values.set(at as u32, BufferSlice::copy_from(env, row.value())?)?,
            None => values.set(at as u32, ())?,
        }
    }
    Ok(values)
}

impl Shown for Page {
    type Js<'task> = (BufferSlice<'task>, bool);
    fn show(self, env: &Env) -> napi::Result<(BufferSlice<'_>, bool)> {
        Ok((BufferSlice::from_data(env, self.bytes)?, self.done))
    }
}

/// 1 if opening would skip damaged batches in the middle of the log, else 0. Changes nothing.
#[napi(catch_unwind, ts_return_type = "Promise<number>")]
pub fn log_examine(directory: String) -> AsyncTask<Work<u32>> {
    work(move || rotunda_log::examine(Path::new(&directory)).map(u32::from))
}

/// Opens the log in an existing, locked directory. Returns its handle.
#[napi(catch_unwind, ts_return_type = "Promise<number>")]
pub fn log_open(directory: String, read_only: bool, floor_bytes: f64) -> AsyncTask<Work<u32>> {
    work(move || {
        let directory = Path::new(&directory);
        let log =
            if read_only { Log::open_read_only(directory, CALLS) } else { Log::open(directory, CALLS) }?;
        log.set_floor(floor_bytes as u64);
        Ok(with_logs(|logs| {
            logs.last += 1;
            logs.open.insert(logs.last, log);
            logs.last
        }))
    })
}

/// Closes a log that is no longer in use.
#[napi(catch_unwind, ts_return_type = "Promise<number>")]
pub fn log_close(handle: u32) -> napi::Result<AsyncTask<Work<u32>>> {
    let log = with_logs(|logs| logs.open.remove(&handle)).ok_or_else(unknown)?;
    Ok(work(move || log.close().map(|()| 0)))
}

/// Begins a rewrite of all segments, or takes its next step. Returns the number of steps left.
#[napi(catch_unwind, ts_return_type = "Promise<number>")]
pub fn log_rewrite(handle: u32, begins: bool) -> napi::Result<AsyncTask<Work<u32>>> {
    let log = log_of(handle)?;
    Ok(work(move || if begins { log.begin_rewrite() } else { log.rewrite_step() }))
}

/// Commits operations, each a key and a value. `deleted` lists the indexes of deletes, in ascending order.
#[napi(catch_unwind, ts_return_type = "Promise<number>")]
pub fn log_commit(
    handle: u32,
    operations: Vec<&[u8]>,
    deleted: Vec<u32>,
    sync: bool,
) -> napi::Result<AsyncTask<Work<u32>>> {
    let log = log_of(handle)?;
    let (operations, _) = operations.as_chunks::<2>();
    let mut deleted = deleted.into_iter().peekable();
    let mut batch =
        Batch::new(operations.len(), operations.as_flattened().iter().map(|part| part.len()).sum());
    for (at, [key, value]) in operations.iter().enumerate() {
        match deleted.next_if_eq(&(at as u32)) {
            Some(_) => batch.delete(key),
            None => batch.put(key, value),
        }
        .map_err(failure)?;
    }
    Ok(work(move || log.commit(batch, sync).map(|()| 0)))
}

/// Why compaction fails; `null`: it does not.
#[napi(catch_unwind)]
pub fn log_trouble(handle: u32) -> napi::Result<Option<String>> {
    Ok(log_of(handle)?.trouble().map(|fault| fault.to_string()))
}

/// One slot for each key.
#[napi(catch_unwind, ts_return_type = "Promise<(Buffer | undefined)[]>")]
pub fn log_get(handle: u32, keys: Vec<&[u8]>) -> napi::Result<AsyncTask<Work<Vec<Option<Row>>>>> {
    let log = log_of(handle)?;
    let keys: Vec<Box<[u8]>> = keys.into_iter().map(Box::from).collect();
    Ok(work(move || log.get(&keys.iter().map(|key| &**key).collect::<Vec<_>>())))
}

/// The synchronous variant. Returns `null` if it would block.
#[napi(catch_unwind, ts_return_type = "(Buffer | undefined)[] | null")]
pub fn log_get_now<'env>(env: &'env Env, handle: u32, keys: Vec<&[u8]>) -> napi::Result<Option<Array<'env>>> {
    log_of(handle)?.get_now(&keys).map(|rows| values(env, &rows)).transpose()
}

/// Rows as `[length of the key u32][length of the value u32][key][value]`, little endian, and whether nothing follows them.
#[napi(catch_unwind, ts_return_type = "Promise<[Buffer, boolean]>")]
pub fn log_scan(
    handle: u32,
    from: &[u8],
    to: Option<&[u8]>,
    reverse: bool,
    max_rows: f64,
    max_bytes: f64,
) -> napi::Result<AsyncTask<Work<Page>>> {
    let log = log_of(handle)?;
    let (from, to) = (from.to_vec(), to.map(<[u8]>::to_vec));
    Ok(work(move || log.scan(&from, to.as_deref(), reverse, max_rows as usize, max_bytes as u64)))
}

#[cfg(not(target_vendor = "apple"))]
fn sync(file: &File) -> io::Result<()> {
    file.sync_data()
}

/// The standard library flushes the drive's cache, which some file systems do not support. Falls back to a plain
/// `fsync`.
#[cfg(target_vendor = "apple")]
fn sync(file: &File) -> io::Result<()> {
    use std::os::fd::AsRawFd;
    // SAFETY: a number alone is passed, that of an open file.
    file.sync_data().or_else(|_| match unsafe { libc::fsync(file.as_raw_fd()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    })
}

/// Uses the raw system call, because older C libraries have no wrapper for it.
#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
fn read_now(file: &File, out: &mut [u8], offset: u64) -> bool {
    use std::os::fd::AsRawFd;
    let part = libc::iovec { iov_base: out.as_mut_ptr().cast(), iov_len: out.len() };
    // SAFETY: one part is passed, which is `out`, and no more than it holds is written to it.
    let read = unsafe {
        libc::syscall(
            libc::SYS_preadv2,
            file.as_raw_fd(),
            &raw const part,
            1usize,
            offset,
            0usize,
            libc::RWF_NOWAIT,
        )
    };
    usize::try_from(read) == Ok(out.len())
}

#[cfg(not(all(target_os = "linux", target_pointer_width = "64")))]
fn read_now(_: &File, _: &mut [u8], _: u64) -> bool {
    false
}

#[cfg(unix)]
#[allow(clippy::unnecessary_cast, clippy::useless_conversion)]
fn disk_space(path: &Path) -> Option<(u64, u64)> {
    let path = std::ffi::CString::new(path.as_os_str().as_encoded_bytes()).ok()?;
    let mut found = std::mem::MaybeUninit::<libc::statvfs>::uninit();
    // SAFETY: the path is NUL-terminated, and a successful call initialises the whole structure.
    let found =
        unsafe { (libc::statvfs(path.as_ptr(), found.as_mut_ptr()) == 0).then(|| found.assume_init()) }?;
    let unit = found.f_frsize as u64;
    Some((found.f_bavail as u64 * unit, found.f_blocks as u64 * unit))
}

#[cfg(not(unix))]
fn disk_space(_: &Path) -> Option<(u64, u64)> {
    None
}
