//! Key files (Bitcask's hint files): the keys of a finished segment, so that startup need not read its values.
//!
//! A key file is written only after its segment is durable. Startup scans a segment whose key file is missing or
//! damaged.

use crate::Calls;
use crate::batch::{DELETED, Record, u16_at, u32_at};
use crate::index::MANY;
use crate::segment::{Segment, Span, create};
use crc32c::{crc32c, crc32c_append};
use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    path::Path,
};

const MAGIC: &[u8; 8] = b"RTNDKEYS";
const VERSION: u32 = 1;
/// Magic, version, nonce and length of the segment, checksum.
const HEAD: usize = 32;
const ENTRY: usize = 10;

/// The newest record of a key in one segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRecord {
    /// Where it begins.
    pub offset: u32,
    /// Of the value, or `DELETED`.
    pub length: u32,
    /// Older values of the key in the same segment; `MANY` and more are not counted.
    pub stale: u16,
}

/// The entries of a key file, in byte order. A file is read piece by piece.
pub struct Keys {
    bytes: Vec<u8>,
    at: usize,
    /// The file, and how many of its bytes are unread.
    rest: Option<(File, u64)>,
}

/// Bytes of a file in memory at a time, unless one key is longer.
const PIECE: usize = 32 * 1024;

impl Keys {
    /// Builds the entries from all records of a segment, given in write order.
    pub fn of(mut records: Vec<Record>) -> Keys {
        records.sort_by(|one, other| one.key.cmp(other.key));
        let mut bytes = Vec::new();
        let mut before: &[u8] = &[];
        for versions in records.chunk_by(|one, other| one.key == other.key) {
            let &[ref older @ .., Record { offset, key, length }] = versions else { continue };
            let values = older.iter().filter(|record| record.length != DELETED).count();
            let shared = key.iter().zip(before).take_while(|(one, other)| one == other).count();
            bytes.extend_from_slice(&(shared as u16).to_le_bytes());
            bytes.extend_from_slice(&((key.len() - shared) as u16).to_le_bytes());
            bytes.extend_from_slice(&key[shared..]);
            bytes.extend_from_slice(&offset.to_le_bytes());
            bytes.extend_from_slice(&length.to_le_bytes());
            bytes.extend_from_slice(&(values.min(usize::from(MANY)) as u16).to_le_bytes());
            before = key;
        }
        Keys { bytes, at: 0, rest: None }
    }

    /// The next entry; `key` has to be that of the one before, and becomes its own.
    pub fn next(&mut self, key: &mut Vec<u8>) -> io::Result<Option<KeyRecord>> {
        if !self.have(4)? {
            return Ok(None);
        }
        let length = usize::from(u16_at(&self.bytes, self.at + 2));
        if !self.have(4 + length + ENTRY)? {
            return Ok(None);
        }
        key.truncate(usize::from(u16_at(&self.bytes, self.at)));
        key.extend_from_slice(&self.bytes[self.at + 4..self.at + 4 + length]);
        self.at += 4 + length + ENTRY;
        let entry = &self.bytes[self.at - ENTRY..self.at];
        Ok(Some(KeyRecord { offset: u32_at(entry, 0), length: u32_at(entry, 4), stale: u16_at(entry, 8) }))
    }

    /// Buffers `wanted` bytes. False if fewer are left.
    fn have(&mut self, wanted: usize) -> io::Result<bool> {
        if self.bytes.len() - self.at < wanted
            && let Some((file, left)) = &mut self.rest
        {
            self.bytes.drain(..self.at);
            self.at = 0;
            let piece = (PIECE.max(wanted) as u64).min(*left);
            let had = self.bytes.len();
            self.bytes.resize(had + piece as usize, 0);
            file.read_exact(&mut self.bytes[had..])?;
            *left -= piece;
        }
        Ok(self.bytes.len() - self.at >= wanted)
    }

    /// Writes the file for a segment of this length, which is on the disk.
    pub fn save(&self, directory: &Path, segment: &Segment, length: u64, calls: &Calls) -> io::Result<()> {
        let path = segment.span.path(directory, "keys");
        let begun = segment.span.path(directory, "keys-new");
        let written = create(&begun).and_then(|mut file| {
            file.write_all(&head(segment.nonce, length))?;
            file.write_all(&self.bytes)?;
            file.write_all(&crc32c(&self.bytes).to_le_bytes())?;
            (calls.sync)(&file)
        });
        if let Err(error) = written.and_then(|()| fs::rename(&begun, path)) {
            let _ = fs::remove_file(begun);
            return Err(error);
        }
        (calls.sync_names)(directory)
    }

    /// Loads a segment's key file, if it exists, matches the segment and is intact.
    pub fn load(directory: &Path, segment: &Segment) -> io::Result<Option<Keys>> {
        let length = segment.file().metadata()?.len();
        let mut file = match File::open(segment.span.path(directory, "keys")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let size = file.metadata()?.len();
        let mut bytes = vec![0; PIECE];
        if size < (HEAD + 4) as u64 {
            return Ok(None);
        }
        file.read_exact(&mut bytes[..HEAD])?;
        if bytes[..HEAD] != head(segment.nonce, length) {
            return Ok(None);
        }
        let all = size - (HEAD + 4) as u64;
        let (mut left, mut sum) = (all, 0);
        while left > 0 {
            let piece = left.min(PIECE as u64) as usize;
            file.read_exact(&mut bytes[..piece])?;
            sum = crc32c_append(sum, &bytes[..piece]);
            left -= piece as u64;
        }
        file.read_exact(&mut bytes[..4])?;
        file.seek(SeekFrom::Start(HEAD as u64))?;
        Ok((u32_at(&bytes, 0) == sum).then(|| Keys { bytes: Vec::new(), at: 0, rest: Some((file, all)) }))
    }
}

/// Whether there is a key file that was made of this segment, whole or not.
pub fn has_keys(directory: &Path, segment: &Segment) -> io::Result<bool> {
    let length = segment.file().metadata()?.len();
    let mut bytes = [0; HEAD];
    match File::open(segment.span.path(directory, "keys")).and_then(|mut file| file.read_exact(&mut bytes)) {
        Ok(()) => Ok(bytes == head(segment.nonce, length)),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) => {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Removes the key file of a span, without checking for its segment.
pub fn remove(directory: &Path, span: Span) -> io::Result<()> {
    fs::remove_file(span.path(directory, "keys"))
}

fn head(nonce: u64, length: u64) -> [u8; HEAD] {
    let mut bytes = [0; HEAD];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
    bytes[12..20].copy_from_slice(&nonce.to_le_bytes());
    bytes[20..28].copy_from_slice(&length.to_le_bytes());
    let sum = crc32c(&bytes[..28]);
    bytes[28..].copy_from_slice(&sum.to_le_bytes());
    bytes
}
