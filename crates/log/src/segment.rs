//! Segment files: their names, their header, reading and writing at a place.
//!
//! A segment covers a span of positions in the history of the database. New ones cover the next position; compaction puts one in the place of neighbours,
//! with their whole span and a higher generation. So of two files for one position the higher generation counts, whatever a crash has left.

use crate::batch::{Record, batch_at, u32_at};
use crate::fault::{Fault, Kind};
use crc32c::crc32c;
use std::{
    fs::{self, File, OpenOptions},
    hash::{BuildHasher, RandomState},
    io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

/// Magic, version, first and last position, nonce, reach, checksum.
pub const HEADER: usize = 44;
const MAGIC: &[u8; 8] = b"RTNDSEGM";
const VERSION: u32 = 1;

/// The part of the history that a segment covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Position of its oldest records, from 1 on.
    pub first: u32,
    /// Position of its newest records.
    pub last: u32,
    /// How often they have been compacted.
    pub generation: u32,
}

impl Span {
    /// For new records, behind those up to `last`. Positions up to `lost` are those of segments that are not there any more.
    pub fn behind(last: u32, lost: u32) -> Result<Span, Fault> {
        let position = last.max(lost).checked_add(1).ok_or_else(used_up)?;
        Ok(Span { first: last + 1, last: position, generation: 0 })
    }

    /// The file that holds the records (`log`), or the keys among them (`keys`).
    pub fn path(self, directory: &Path, extension: &str) -> PathBuf {
        let Span { first, last, generation } = self;
        directory.join(format!("{first:010}-{last:010}-{generation:010}.{extension}"))
    }

    /// From a file's name without its extension.
    pub fn parse(stem: &str) -> Option<Span> {
        let numbers: Vec<u32> = stem.split('-').map_while(|part| part.parse().ok()).collect();
        let &[first, last, generation] = &*numbers else { return None };
        let span = Span { first, last, generation };
        (span.path(Path::new(""), "log").file_stem()? == stem && first > 0 && first <= last).then_some(span)
    }

    /// Whether this segment is a compaction that includes the other.
    pub fn replaces(self, other: Span) -> bool {
        self.generation > other.generation && self.first <= other.first && other.last <= self.last
    }
}

/// How far the log was durable when a segment was created. If it is shorter now, writes are missing: the disk lost
/// them, or the files were copied while in use and lack the newer version of a record that compaction dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Position of the newest segment with records.
    pub position: u32,
    /// Its length.
    pub length: u32,
    /// Length of the segment that lies right before this one: the same one, until this one is compacted.
    pub before: u32,
}

/// The error for exhausted positions, after some hundred petabytes of writes.
pub fn used_up() -> Fault {
    Fault::new(
        Kind::Unavailable,
        "the numbers of the log's files are used up: move the rows to a new directory",
    )
}

/// An open segment. A replaced file is deleted when its last reader drops it, because Windows cannot delete open files.
#[derive(Debug)]
pub struct Segment {
    /// The part of the history that it covers.
    pub span: Span,
    /// How far the log was durable when it was created.
    pub reach: Reach,
    /// Goes into every checksum of the file.
    pub nonce: u64,
    directory: PathBuf,
    file: Option<File>,
    doomed: AtomicBool,
}

impl Segment {
    /// Makes the file, under this extension for now, with its header on the disk.
    pub fn create(directory: &Path, span: Span, reach: Reach, extension: &str) -> io::Result<Segment> {
        let file = create(&span.path(directory, extension))?;
        let nonce = RandomState::new().hash_one(span.first);
        write_at(&file, &header(span, reach, nonce), 0)?;
        Ok(Segment::of(directory, span, reach, nonce, file))
    }

    /// Opens an existing segment. `None` if its header is torn and nothing follows it.
    pub fn open(directory: &Path, span: Span, writable: bool) -> Result<Option<Segment>, Fault> {
        let path = span.path(directory, "log");
        let file = open(&path, File::options().read(true).write(writable))?;
        let mut bytes = [0; HEADER];
        let length = file.metadata()?.len();
        let whole = length >= HEADER as u64;
        if whole {
            read_at(&file, &mut bytes, 0)?;
        }
        let nonce = u64::from_le_bytes([
            bytes[20], bytes[21], bytes[22], bytes[23], bytes[24], bytes[25], bytes[26], bytes[27],
        ]);
        let reach =
            Reach { position: u32_at(&bytes, 28), length: u32_at(&bytes, 32), before: u32_at(&bytes, 36) };
        if bytes == header(span, reach, nonce) {
            return Ok(Some(Segment::of(directory, span, reach, nonce, file)));
        }
        if !whole || fs::read(&path)?.iter().all(|&byte| byte == 0) {
            return Ok(None);
        }
        if &bytes[..8] == MAGIC && crc32c(&bytes[..40]) == u32_at(&bytes, 40) && u32_at(&bytes, 8) > VERSION {
            let text = format!("{} was written by a newer version", path.display());
            return Err(Fault::new(Kind::Unavailable, text));
        }
        Err(Fault::corrupt(format!("{} has no valid header", path.display())))
    }

    fn of(directory: &Path, span: Span, reach: Reach, nonce: u64, file: File) -> Segment {
        let directory = directory.to_owned();
        Segment { span, reach, nonce, directory, file: Some(file), doomed: AtomicBool::new(false) }
    }

    /// The open file.
    pub fn file(&self) -> &File {
        self.file.as_ref().expect("it is open until it is dropped")
    }

    /// Marks it as replaced: its files are deleted after the last reader.
    pub fn mark_obsolete(&self) {
        self.doomed.store(true, Ordering::Relaxed);
    }

    /// Fills `out` with what begins at `offset`.
    pub fn read(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
        read_at(self.file(), out, offset)
    }

    /// Reads the whole file.
    pub fn read_all(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.file().metadata()?.len() as usize];
        self.read(&mut bytes, 0)?;
        Ok(bytes)
    }

    /// Writes all of `bytes` from `offset` on.
    pub fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        write_at(self.file(), bytes, offset)
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        self.file = None;
        if self.doomed.load(Ordering::Relaxed) {
            // If this fails, the next opening removes the files.
            let _ = fs::remove_file(self.span.path(&self.directory, "keys"));
            let _ = fs::remove_file(self.span.path(&self.directory, "log"));
        }
    }
}

/// An empty file for this user alone.
pub fn create(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    open(path, &mut options)
}

/// Opens without access times, which would cost a write for the first read after each write. Only a file's owner may do
/// so.
#[cfg(target_os = "linux")]
fn open(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    use std::os::unix::fs::OpenOptionsExt;
    const O_NOATIME: i32 = 0o1_000_000;
    match options.custom_flags(O_NOATIME).open(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => options.custom_flags(0).open(path),
        opened => opened,
    }
}

#[cfg(not(target_os = "linux"))]
fn open(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    options.open(path)
}

fn header(span: Span, reach: Reach, nonce: u64) -> [u8; HEADER] {
    let mut bytes = [0; HEADER];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
    bytes[12..16].copy_from_slice(&span.first.to_le_bytes());
    bytes[16..20].copy_from_slice(&span.last.to_le_bytes());
    bytes[20..28].copy_from_slice(&nonce.to_le_bytes());
    bytes[28..32].copy_from_slice(&reach.position.to_le_bytes());
    bytes[32..36].copy_from_slice(&reach.length.to_le_bytes());
    bytes[36..40].copy_from_slice(&reach.before.to_le_bytes());
    let sum = crc32c(&bytes[..40]);
    bytes[40..].copy_from_slice(&sum.to_le_bytes());
    bytes
}

#[cfg(unix)]
fn read_at(file: &File, out: &mut [u8], offset: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::read_exact_at(file, out, offset)
}

#[cfg(unix)]
fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::write_all_at(file, bytes, offset)
}

#[cfg(windows)]
fn read_at(file: &File, mut out: &mut [u8], mut offset: u64) -> io::Result<()> {
    while !out.is_empty() {
        match std::os::windows::fs::FileExt::seek_read(file, out, offset)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            read => (out, offset) = (&mut out[read..], offset + read as u64),
        }
    }
    Ok(())
}

#[cfg(windows)]
fn write_at(file: &File, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
    while !bytes.is_empty() {
        match std::os::windows::fs::FileExt::seek_write(file, bytes, offset)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => (bytes, offset) = (&bytes[written..], offset + written as u64),
        }
    }
    Ok(())
}

/// Makes names in the directory durable. Where directories cannot be synced, their file systems do it by themselves.
pub fn sync_names(directory: &Path) -> io::Result<()> {
    if cfg!(windows) {
        return Ok(());
    }
    match File::open(directory).and_then(|opened| opened.sync_all()) {
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {
            Ok(())
        }
        result => result,
    }
}

/// What a scan of a segment's bytes has found.
pub struct Survey<'a> {
    /// In the order in which they were written.
    pub records: Vec<Record<'a>>,
    /// Behind the last whole batch.
    pub end: usize,
    /// Whether invalid bytes lie before a valid batch.
    pub damaged: bool,
}

/// Finds every intact batch. After a damaged one it tries every offset. Stale bytes after a torn end never match, since
/// checksums include the offset.
pub fn survey(bytes: &[u8], nonce: u64) -> Survey<'_> {
    let mut found = Survey { records: Vec::new(), end: HEADER.min(bytes.len()), damaged: false };
    let mut at = found.end;
    while at < bytes.len() {
        if let Some((end, records)) = batch_at(bytes, at, nonce) {
            found.damaged |= at > found.end;
            found.records.extend(records);
            (found.end, at) = (end, end);
        } else {
            at += 1;
            // Preallocated space is all zeros.
            at += bytes[at..].iter().take_while(|&&byte| byte == 0).count().saturating_sub(16);
        }
    }
    found
}
