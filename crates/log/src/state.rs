//! The in-memory state: the index, and the live bytes of each segment.

use crate::batch::{DELETED, size_of};
use crate::index::{Entry, Index, MANY, Place};
use crate::segment::{HEADER, Segment};
use std::{collections::BTreeMap, sync::Arc};

/// One segment.
pub struct Part {
    /// Its file.
    pub segment: Arc<Segment>,
    /// Bytes of it that are written.
    pub length: u64,
    /// Bytes of the newest records of their keys.
    pub live: u64,
    /// Nothing more is written to it, and its key file is there.
    pub finished: bool,
    /// Something in it could not be read when it was to be compacted.
    pub damaged: bool,
}

impl Part {
    /// Bytes that compaction would save.
    pub fn dead(&self) -> u64 {
        (self.length - HEADER as u64).saturating_sub(self.live)
    }
}

/// The index and the segments.
#[derive(Default)]
pub struct State {
    /// By key.
    pub index: Index,
    /// Segments by number.
    pub parts: BTreeMap<u32, Part>,
    last: u32,
}

impl State {
    /// Takes a segment in, and gives its number.
    pub fn add(&mut self, segment: Arc<Segment>, length: u64, finished: bool) -> u32 {
        self.last = self.last.wrapping_add(1);
        while self.parts.contains_key(&self.last) {
            self.last = self.last.wrapping_add(1);
        }
        self.parts.insert(self.last, Part { segment, length, live: 0, finished, damaged: false });
        self.last
    }

    /// A record that is newer than all known of its key.
    pub fn apply(&mut self, key: &[u8], place: Place) {
        let old = self.index.get(key);
        if old.is_none() && !place.is_value() {
            return;
        }
        if let Some(old) = old {
            self.count(key.len(), old.place, false);
        }
        self.index.set(key, Entry { place, stale: old.map_or(0, Entry::replaced) });
        self.count(key.len(), place, true);
    }

    /// Compaction has copied a record.
    pub fn moved(&mut self, key: &[u8], from: Place, to: Place) {
        if let Some(Entry { place, stale }) = self.index.get(key)
            && place == from
        {
            self.index.set(key, Entry { place: to, stale });
            self.count(key.len(), to, true);
        }
    }

    /// Notes that `values` older values of the key are gone. A deleted key is forgotten when none is left.
    pub fn purged(&mut self, key: &[u8], values: u32) {
        let Some(Entry { place, stale }) = self.index.get(key) else { return };
        if stale == MANY {
            return;
        }
        let stale = u32::from(stale).saturating_sub(values) as u16;
        if place.length == DELETED && stale == 0 {
            self.forget(key, place);
        } else {
            self.index.set(key, Entry { place, stale });
        }
    }

    /// A deleted key whose record is gone, if that is still the newest.
    pub fn forget(&mut self, key: &[u8], deleted: Place) {
        if self.index.get(key).is_some_and(|entry| entry.place == deleted) {
            self.count(key.len(), deleted, false);
            self.index.remove(key);
        }
    }

    /// Adds a record to its segment's live bytes, or subtracts it.
    pub fn count(&mut self, key: usize, place: Place, more: bool) {
        if let Some(part) = self.parts.get_mut(&place.segment) {
            let size = size_of(key, place.length);
            part.live = if more { part.live + size } else { part.live - size };
        }
    }
}
