//! A storage engine that only appends, like Bitcask: writes cost one write to the end of a file and one sync, reads one look-up in memory and one read.
//!
//! ```text
//! batch ──▶ end of the newest segment ──▶ index: key → segment, offset, length
//!                    │ full                     ▲
//!                    ▼                          │ new places
//!            finished segments ──▶ compaction: what still counts, into one new segment in the same place of the history
//! ```
//!
//! - Segments are only read in the order of their history at a start, so nothing but that order says which record of a key is newest, and compaction keeps it:
//!   it replaces neighbours by one segment ([`segment`]).
//! - A deleted key stays in the index while a segment still has an older value of it, which a start would bring back otherwise ([`index::Entry::stale`]).
//! - After a failed write or sync nothing is written until the log has been opened again.
//!
//! The bytes are described in `docs/internals/storage-format.md`. No call knows JavaScript; all of them may block.
#![forbid(unsafe_code)]

pub mod batch;
mod compaction;
mod compaction_picker;
pub mod fault;
pub mod index;
pub mod keys;
mod merging;
mod reading;
mod recovery;
mod rewriting;
pub mod segment;
pub mod state;
mod worker;
mod writing;

pub use batch::Batch;
pub use fault::{Fault, Kind};
pub use reading::{Page, Row};
pub use recovery::examine;

use segment::Span;
use state::State;
use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
    sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
    thread::JoinHandle,
    time::Instant,
};
use worker::Signal;
use writing::Writer;

/// System calls that the standard library lacks.
#[derive(Clone, Copy)]
pub struct Calls {
    /// Makes a file's data durable.
    pub sync: fn(&File) -> io::Result<()>,
    /// Makes new names in a directory durable.
    pub sync_names: fn(&Path) -> io::Result<()>,
    /// The available and total bytes of the disk under a path; `None` if unknown.
    pub disk_space: fn(&Path) -> Option<(u64, u64)>,
    /// Fills the bytes with what begins at this offset, if that is in memory; false where it would have to wait for the disk.
    pub read_now: fn(&File, &mut [u8], u64) -> bool,
}

impl Calls {
    /// Fallbacks that use only the standard library.
    pub const DEFAULT: Calls = Calls {
        sync: File::sync_data,
        sync_names: segment::sync_names,
        disk_space: |_| None,
        read_now: |_, _, _| false,
    };
}

/// An open log. The caller must ensure that only one process opens a directory at a time.
pub struct Log {
    directory: PathBuf,
    calls: Calls,
    segment_bytes: u64,
    /// The free space below which the caller stops writing values.
    floor_bytes: AtomicU64,
    state: RwLock<State>,
    /// `None`: open for reading alone, or closed.
    writer: Mutex<Option<Writer>>,
    signal: Signal,
    worker: Mutex<Option<JoinHandle<()>>>,
    /// Why compaction failed the last time.
    trouble: Mutex<Option<Fault>>,
    /// Held while a run is chosen and compacted. It has the segments that a rewrite has yet to replace, oldest last.
    compacting: Mutex<Vec<u32>>,
    /// When the newest segment was begun.
    rolled: Mutex<Instant>,
}

/// Largest size of a segment, unless one batch is larger.
const SEGMENT_BYTES: u64 = 32 * 1024 * 1024;
const SMALLEST_SEGMENT_BYTES: u64 = 1024 * 1024;
/// A small disk has smaller segments: compaction needs space for one.
const SEGMENTS_OF_DISK: u64 = 32;

impl Log {
    /// Opens the directory, which must exist.
    pub fn open(directory: &Path, calls: Calls) -> Result<Arc<Log>, Fault> {
        let (_, all) = (calls.disk_space)(directory).unwrap_or((u64::MAX, u64::MAX));
        let segment_bytes = (all / SEGMENTS_OF_DISK).clamp(SMALLEST_SEGMENT_BYTES, SEGMENT_BYTES);
        let log = Log::open_with(directory, calls, segment_bytes)?;
        log.start_worker()?;
        Ok(log)
    }

    /// The same with segments of this size, and without a thread that compacts: `compact` does it.
    pub fn open_with(directory: &Path, calls: Calls, segment_bytes: u64) -> Result<Arc<Log>, Fault> {
        let (state, end) = recovery::load(directory, &calls, true)?;
        let log = Log::with(directory, calls, segment_bytes, state);
        let writer = Writer::begin(&log, Span::behind(end.reach.position, end.known)?, end.reach)?;
        *lock(&log.writer) = Some(writer);
        Ok(Arc::new(log))
    }

    /// Opens it without writing a byte.
    pub fn open_read_only(directory: &Path, calls: Calls) -> Result<Arc<Log>, Fault> {
        let (state, _) = recovery::load(directory, &calls, false)?;
        Ok(Arc::new(Log::with(directory, calls, SEGMENT_BYTES, state)))
    }

    fn with(directory: &Path, calls: Calls, segment_bytes: u64, state: State) -> Log {
        Log {
            directory: directory.to_owned(),
            calls,
            segment_bytes,
            floor_bytes: AtomicU64::new(0),
            state: RwLock::new(state),
            writer: Mutex::new(None),
            signal: Signal::default(),
            worker: Mutex::new(None),
            trouble: Mutex::new(None),
            compacting: Mutex::default(),
            rolled: Mutex::new(Instant::now()),
        }
    }

    /// Sets the free space below which the caller stops writing values. Near it, smaller savings are compacted.
    pub fn set_floor(&self, bytes: u64) {
        self.floor_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Ends what runs in the background and finishes the newest segment. Nothing is written afterwards.
    pub fn close(&self) -> Result<(), Fault> {
        self.signal.stop();
        if let Some(worker) = lock(&self.worker).take() {
            let _ = worker.join();
        }
        match lock(&self.writer).take() {
            Some(writer) => writer.end(self),
            None => Ok(()),
        }
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Ignores poisoning: a panic during a write leaves the writer marked as broken.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
