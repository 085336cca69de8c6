//! All keys, in byte order, each with the place of its newest record.
//!
//! A tree of two levels. A leaf is one run of bytes, in which each key leaves out what it shares with the one before it:
//!
//! ```text
//! [shared u16][length of the rest u16][rest of the key][segment u32][offset u32][length u32][stale u16]
//! ```
//!
//! So a key costs its own bytes and some 20 more, and no allocation. A look-up compares most keys of a leaf by their `shared` alone: a
//! key that shares more with its predecessor than the wanted one does lies on the same side of it, and one that shares less lies behind it.

use crate::batch::{DELETED, u16_at, u32_at};
use std::{collections::BTreeMap, ops::Bound};

/// Where the newest record of a key is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// Number of the file, as this process counts them.
    pub segment: u32,
    /// Where the record begins.
    pub offset: u32,
    /// Of the value, or `DELETED`.
    pub length: u32,
}

impl Place {
    /// Whether the record is a value and not a deletion.
    pub fn is_value(self) -> bool {
        self.length != DELETED
    }
}

/// The index entry of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Of the newest record.
    pub place: Place,
    /// Counts the key's older values in segments, saturating at `MANY`. A deleted key stays in the index while there
    /// are any.
    pub stale: u16,
}

impl Entry {
    /// Older values of the key once there is a newer record.
    pub fn replaced(self) -> u16 {
        self.stale.saturating_add(u16::from(self.place.is_value()))
    }
}

/// A saturated count.
pub const MANY: u16 = u16::MAX;

const HEAD: usize = 4;
const ENTRY: usize = 14;
const LEAF_BYTES: usize = 4096;

/// The in-memory index of all keys.
pub struct Index {
    /// Leaves by lower bound: at most their first key, and above all keys of the previous leaf. The first bound is
    /// empty.
    leaves: BTreeMap<Box<[u8]>, Leaf>,
}

impl Default for Index {
    fn default() -> Index {
        Index { leaves: BTreeMap::from([(Box::default(), Leaf::default())]) }
    }
}

impl Index {
    /// Looks up a key.
    pub fn get(&self, key: &[u8]) -> Option<Entry> {
        let (_, leaf) = self.leaves.range::<[u8], _>(up_to(key)).next_back()?;
        let spot = leaf.find(key);
        spot.exact.then(|| leaf.entry(spot.at))
    }

    /// Inserts or replaces the entry of a key.
    pub fn set(&mut self, key: &[u8], entry: Entry) {
        let Some((_, leaf)) = self.leaves.range_mut::<[u8], _>(up_to(key)).next_back() else { return };
        let spot = leaf.find(key);
        if spot.exact {
            leaf.replace(spot.at, entry);
            return;
        }
        leaf.insert(&spot, key, entry);
        if leaf.bytes.len() > LEAF_BYTES
            && let Some((first, right)) = leaf.split()
        {
            self.leaves.insert(first, right);
        }
    }

    /// Forgets the key.
    pub fn remove(&mut self, key: &[u8]) {
        let Some((first, leaf)) = self.leaves.range_mut::<[u8], _>(up_to(key)).next_back() else { return };
        let spot = leaf.find(key);
        if !spot.exact {
            return;
        }
        leaf.remove(spot.at);
        if leaf.bytes.is_empty() && !first.is_empty() {
            let first = first.clone();
            self.leaves.remove(&first);
        }
    }

    /// Visits keys from `from` on in byte order, while `each` returns true.
    pub fn walk(&self, from: &[u8], mut each: impl FnMut(&[u8], Entry) -> bool) {
        let Some((start, _)) = self.leaves.range::<[u8], _>(up_to(from)).next_back() else { return };
        let mut key = Vec::new();
        for (_, leaf) in self.leaves.range::<[u8], _>((Bound::Included(&**start), Bound::Unbounded)) {
            let mut at = 0;
            while at < leaf.bytes.len() {
                at = leaf.step(at, &mut key);
                if *key >= *from && !each(&key, leaf.entry_before(at)) {
                    return;
                }
            }
        }
    }

    /// Visits the keys before `to`, or all, from the last to the first, while `each` returns true.
    pub fn walk_back(&self, to: Option<&[u8]>, mut each: impl FnMut(&[u8], Entry) -> bool) {
        let end = to.map_or(Bound::Unbounded, Bound::Excluded);
        let (mut key, mut keys) = (Vec::new(), Vec::new());
        for (_, leaf) in self.leaves.range::<[u8], _>((Bound::Unbounded, end)).rev() {
            // A leaf can only be decoded from its start.
            let mut found = Vec::new();
            let mut at = 0;
            keys.clear();
            while at < leaf.bytes.len() {
                at = leaf.step(at, &mut key);
                if to.is_some_and(|to| *key >= *to) {
                    break;
                }
                found.push((keys.len()..keys.len() + key.len(), leaf.entry_before(at)));
                keys.extend_from_slice(&key);
            }
            if !found.into_iter().rev().all(|(span, entry)| each(&keys[span], entry)) {
                return;
            }
        }
    }
}

/// Makes an index of keys that come in byte order, each once.
#[derive(Default)]
pub struct Builder {
    leaves: Vec<(Box<[u8]>, Leaf)>,
    first: Box<[u8]>,
    bytes: Vec<u8>,
    last: Vec<u8>,
}

/// Leaves space for later keys before a leaf must split.
const FULL_LEAF: usize = LEAF_BYTES / 4 * 3;

impl Builder {
    /// Appends a key, which must be greater than all earlier ones.
    pub fn push(&mut self, key: &[u8], entry: Entry) {
        if self.bytes.len() > FULL_LEAF {
            self.end_leaf();
            self.first = key.into();
        }
        let shared = if self.bytes.is_empty() { 0 } else { common(&self.last, key) };
        let at = self.bytes.len();
        self.bytes.resize(at + HEAD, 0);
        set_head(&mut self.bytes, at, shared, key.len() - shared);
        self.bytes.extend_from_slice(&key[shared..]);
        self.bytes.extend_from_slice(&packed(entry));
        self.last.clear();
        self.last.extend_from_slice(key);
    }

    fn end_leaf(&mut self) {
        // A clone has no spare capacity.
        let leaf = Leaf { bytes: self.bytes.clone() };
        self.bytes.clear();
        self.leaves.push((std::mem::take(&mut self.first), leaf));
    }

    /// The index of them all.
    pub fn build(mut self) -> Index {
        self.end_leaf();
        Index { leaves: self.leaves.into_iter().collect() }
    }
}

fn up_to(key: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Unbounded, Bound::Included(key))
}

#[derive(Default)]
struct Leaf {
    bytes: Vec<u8>,
}

/// Where a key is in a leaf, or would be.
struct Spot {
    at: usize,
    exact: bool,
    /// Bytes that the key shares with the one before `at`, and with the one at `at`.
    before: usize,
    behind: usize,
}

impl Leaf {
    fn find(&self, key: &[u8]) -> Spot {
        let bytes = &*self.bytes;
        let (mut at, mut before) = (0, 0);
        while at < bytes.len() {
            let shared = usize::from(u16_at(bytes, at));
            let length = usize::from(u16_at(bytes, at + 2));
            if shared < before {
                return Spot { at, exact: false, before, behind: shared };
            }
            if shared == before {
                let (rest, wanted) = (&bytes[at + HEAD..at + HEAD + length], &key[before..]);
                let same = common(rest, wanted);
                let behind = before + same;
                if same == wanted.len() {
                    return Spot { at, exact: same == rest.len(), before, behind };
                }
                if same < rest.len() && rest[same] > wanted[same] {
                    return Spot { at, exact: false, before, behind };
                }
                before = behind;
            }
            at += HEAD + length + ENTRY;
        }
        Spot { at, exact: false, before, behind: 0 }
    }

    /// Of the record that begins at `at`.
    fn entry(&self, at: usize) -> Entry {
        self.entry_before(self.after(at))
    }

    fn entry_before(&self, end: usize) -> Entry {
        let bytes = &self.bytes[end - ENTRY..end];
        let place = Place { segment: u32_at(bytes, 0), offset: u32_at(bytes, 4), length: u32_at(bytes, 8) };
        Entry { place, stale: u16_at(bytes, 12) }
    }

    fn after(&self, at: usize) -> usize {
        at + HEAD + usize::from(u16_at(&self.bytes, at + 2)) + ENTRY
    }

    fn replace(&mut self, at: usize, entry: Entry) {
        let end = self.after(at);
        self.bytes[end - ENTRY..end].copy_from_slice(&packed(entry));
    }

    /// The key behind the new one shares at least as much with that as it did with the one before.
    fn insert(&mut self, spot: &Spot, key: &[u8], entry: Entry) {
        let (at, rest) = (spot.at, &key[spot.before..]);
        let size = HEAD + rest.len() + ENTRY;
        let old = self.bytes.len();
        let is_last = at == old;
        let cut = if is_last { 0 } else { spot.behind - usize::from(u16_at(&self.bytes, at)) };
        if self.bytes.capacity() < old + size {
            self.bytes.reserve_exact(size + old / 16);
        }
        if !is_last {
            let left = usize::from(u16_at(&self.bytes, at + 2)) - cut;
            set_head(&mut self.bytes, at + cut, spot.behind, left);
        }
        self.bytes.resize(old + size - cut, 0);
        self.bytes.copy_within(at + cut..old, at + size);
        set_head(&mut self.bytes, at, spot.before, rest.len());
        self.bytes[at + HEAD..at + HEAD + rest.len()].copy_from_slice(rest);
        self.bytes[at + size - ENTRY..at + size].copy_from_slice(&packed(entry));
    }

    /// The next key takes over the part of the prefix that only this record stored.
    fn remove(&mut self, at: usize) {
        let next = self.after(at);
        if next == self.bytes.len() {
            self.bytes.truncate(at);
            return;
        }
        let (shared, next_shared) = (u16_at(&self.bytes, at), u16_at(&self.bytes, next));
        let kept = usize::from(next_shared.saturating_sub(shared));
        let length = usize::from(u16_at(&self.bytes, next + 2));
        self.bytes.drain(at + HEAD + kept..next + HEAD);
        set_head(&mut self.bytes, at, usize::from(shared.min(next_shared)), kept + length);
    }

    /// Takes the upper half out, with its first key; nothing where one key fills the leaf.
    fn split(&mut self) -> Option<(Box<[u8]>, Leaf)> {
        let (mut at, mut key) = (0, Vec::new());
        while at < self.bytes.len() / 2 {
            at = self.step(at, &mut key);
        }
        if at == self.bytes.len() {
            return None;
        }
        let end = self.step(at, &mut key);
        let mut bytes = Vec::with_capacity(HEAD + key.len() + ENTRY + self.bytes.len() - end);
        bytes.resize(HEAD, 0);
        set_head(&mut bytes, 0, 0, key.len());
        bytes.extend_from_slice(&key);
        bytes.extend_from_slice(&self.bytes[end - ENTRY..]);
        self.bytes.truncate(at);
        self.bytes.shrink_to_fit();
        Some((key.into(), Leaf { bytes }))
    }

    /// Advances `key` from the previous record to the one at `at`. Returns that record's end.
    fn step(&self, at: usize, key: &mut Vec<u8>) -> usize {
        let length = usize::from(u16_at(&self.bytes, at + 2));
        key.truncate(usize::from(u16_at(&self.bytes, at)));
        key.extend_from_slice(&self.bytes[at + HEAD..at + HEAD + length]);
        at + HEAD + length + ENTRY
    }
}

fn set_head(bytes: &mut [u8], at: usize, shared: usize, length: usize) {
    bytes[at..at + 2].copy_from_slice(&(shared as u16).to_le_bytes());
    bytes[at + 2..at + 4].copy_from_slice(&(length as u16).to_le_bytes());
}

fn packed(entry: Entry) -> [u8; ENTRY] {
    let Place { segment, offset, length } = entry.place;
    let mut bytes = [0; ENTRY];
    bytes[..4].copy_from_slice(&segment.to_le_bytes());
    bytes[4..8].copy_from_slice(&offset.to_le_bytes());
    bytes[8..12].copy_from_slice(&length.to_le_bytes());
    bytes[12..].copy_from_slice(&entry.stale.to_le_bytes());
    bytes
}

fn common(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(a, b)| a == b).count()
}
