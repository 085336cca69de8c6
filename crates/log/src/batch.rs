//! Batches as they lie in a segment: `docs/internals/storage-format.md` has the bytes.

use crate::fault::{Fault, Kind};
use crc32c::{crc32c, crc32c_append};

/// Length of the records, their number, checksum.
pub const BATCH_HEAD: usize = 12;
/// Checksum, length of the key, length of the value.
pub const RECORD_HEAD: usize = 10;
/// In place of a value's length: the key is deleted.
pub const DELETED: u32 = u32::MAX;
const LONGEST_KEY: usize = u16::MAX as usize;
/// A batch must fit into a segment, whose offsets have 32 bits.
const LONGEST_BATCH: usize = 1 << 30;

/// Operations that take effect together. The bytes are copied in as they will lie on the disk.
pub struct Batch {
    bytes: Vec<u8>,
    records: u32,
}

impl Batch {
    /// An empty batch. `capacity` estimates the bytes of its keys and values.
    pub fn new(operations: usize, capacity: usize) -> Batch {
        let mut bytes = Vec::with_capacity(BATCH_HEAD + operations * RECORD_HEAD + capacity);
        bytes.resize(BATCH_HEAD, 0);
        Batch { bytes, records: 0 }
    }

    /// Adds a put.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        if value.len() > LONGEST_BATCH {
            return Err(too_long("a value", LONGEST_BATCH));
        }
        self.record(key, value.len() as u32, value)
    }

    /// Adds a delete.
    pub fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.record(key, DELETED, &[])
    }

    fn record(&mut self, key: &[u8], length: u32, value: &[u8]) -> Result<(), Fault> {
        if key.len() > LONGEST_KEY {
            return Err(too_long("a key", LONGEST_KEY));
        }
        if self.bytes.len() + RECORD_HEAD + key.len() + value.len() > LONGEST_BATCH {
            return Err(too_long("a batch", LONGEST_BATCH));
        }
        self.bytes.extend_from_slice(&[0; 4]);
        self.bytes.extend_from_slice(&(key.len() as u16).to_le_bytes());
        self.bytes.extend_from_slice(&length.to_le_bytes());
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.records += 1;
        Ok(())
    }

    /// Whether it has no operations.
    pub fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Bytes that it takes in a segment.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Computes the checksums for this offset of a segment, and returns the bytes to write.
    pub fn seal(&mut self, nonce: u64, offset: u64) -> &[u8] {
        let mut at = BATCH_HEAD;
        while at < self.bytes.len() {
            let size = record_size(&self.bytes[at..]);
            let sum = record_sum(nonce, offset + at as u64, &self.bytes[at + 4..at + size]);
            self.bytes[at..at + 4].copy_from_slice(&sum.to_le_bytes());
            at += size;
        }
        let length = (self.bytes.len() - BATCH_HEAD) as u32;
        self.bytes[..4].copy_from_slice(&length.to_le_bytes());
        self.bytes[4..8].copy_from_slice(&self.records.to_le_bytes());
        let sum = head_sum(nonce, offset, &self.bytes[..8]);
        self.bytes[8..12].copy_from_slice(&sum.to_le_bytes());
        &self.bytes
    }

    /// Its records, for a batch that lies at this offset.
    pub fn records(&self, offset: u64) -> Records<'_> {
        Records { bytes: &self.bytes, at: BATCH_HEAD, base: offset }
    }
}

fn too_long(what: &str, most: usize) -> Fault {
    Fault::new(Kind::Unknown, format!("{what} has {most} bytes at most"))
}

/// The size of the first record in `bytes`, whose head must be complete.
fn record_size(bytes: &[u8]) -> usize {
    let (key, value) = lengths(bytes);
    size_of(key, value) as usize
}

fn lengths(record: &[u8]) -> (usize, u32) {
    (usize::from(u16_at(record, 4)), u32_at(record, 6))
}

/// The bytes that a record takes in a segment.
pub fn size_of(key: usize, value: u32) -> u64 {
    (RECORD_HEAD + key) as u64 + if value == DELETED { 0 } else { u64::from(value) }
}

/// Checksums include file and offset, so misplaced bytes are never taken for records.
fn seed(nonce: u64, offset: u64) -> u32 {
    crc32c_append(crc32c(&nonce.to_le_bytes()), &offset.to_le_bytes())
}

fn head_sum(nonce: u64, offset: u64, head: &[u8]) -> u32 {
    crc32c_append(seed(nonce, offset), head)
}

fn record_sum(nonce: u64, offset: u64, rest: &[u8]) -> u32 {
    crc32c_append(seed(nonce, offset), rest)
}

/// One operation in a segment.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// Where it begins in the segment.
    pub offset: u32,
    /// Its key.
    pub key: &'a [u8],
    /// Length of the value, or `DELETED`.
    pub length: u32,
}

/// Walks the records of batches that are known to be whole.
pub struct Records<'a> {
    bytes: &'a [u8],
    at: usize,
    base: u64,
}

impl<'a> Iterator for Records<'a> {
    type Item = Record<'a>;

    fn next(&mut self) -> Option<Record<'a>> {
        let record = self.bytes.get(self.at..).filter(|rest| !rest.is_empty())?;
        let (key, length) = lengths(record);
        let offset = (self.base + self.at as u64) as u32;
        self.at += record_size(record);
        Some(Record { offset, key: &record[RECORD_HEAD..RECORD_HEAD + key], length })
    }
}

/// The whole batch that begins at `at` of a segment's bytes, if one does: where it ends, and its records.
pub fn batch_at(segment: &[u8], at: usize, nonce: u64) -> Option<(usize, Records<'_>)> {
    let head = segment.get(at..at + BATCH_HEAD)?;
    let (length, count) = (u32_at(head, 0) as usize, u32_at(head, 4));
    if count == 0 || length > segment.len() - at - BATCH_HEAD {
        return None;
    }
    if head_sum(nonce, at as u64, &head[..8]) != u32_at(head, 8) {
        return None;
    }
    let end = at + BATCH_HEAD + length;
    let mut next = at + BATCH_HEAD;
    for _ in 0..count {
        next += checked(segment.get(next..end)?, nonce, next as u64)?;
    }
    let records = Records { bytes: &segment[..end], at: at + BATCH_HEAD, base: 0 };
    (next == end).then_some((end, records))
}

/// The size of the record at the beginning of `bytes`, if it is whole and was written to this place.
pub fn checked(bytes: &[u8], nonce: u64, offset: u64) -> Option<usize> {
    let size = (bytes.len() >= RECORD_HEAD).then(|| record_size(bytes))?;
    let rest = bytes.get(4..size)?;
    (record_sum(nonce, offset, rest) == u32_at(bytes, 0)).then_some(size)
}

/// Little endian, like every number in these files.
pub fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

/// Little endian, like every number in these files.
pub fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}
