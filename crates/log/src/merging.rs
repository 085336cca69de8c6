//! Builds the index at startup by a k-way merge of the sorted keys of all segments.
//!
//! A binary heap of the segments has that with the lowest key on top, and of equal keys the oldest segment. So all
//! versions of a key come one after the other, the newest last, and the index is written from its beginning to its end.

use crate::index::{Builder, Entry, Place};
use crate::keys::{KeyRecord, Keys};
use crate::state::State;
use std::{cmp::Ordering, io};

/// The keys of one segment, and the one that is next.
struct Source {
    /// The segment's number; older segments have lower ones.
    number: u32,
    keys: Keys,
    /// The first bytes of `key`, which tell most keys apart.
    start: u64,
    key: Vec<u8>,
    record: KeyRecord,
}

impl Source {
    /// Goes to the next key. False: there is none.
    fn advance(&mut self) -> io::Result<bool> {
        let Some(record) = self.keys.next(&mut self.key)? else { return Ok(false) };
        let mut start = [0; 8];
        let length = self.key.len().min(8);
        start[..length].copy_from_slice(&self.key[..length]);
        (self.record, self.start) = (record, u64::from_be_bytes(start));
        Ok(true)
    }

    fn order(&self, other: &Source) -> Ordering {
        let keys = self.start.cmp(&other.start).then_with(|| self.key.cmp(&other.key));
        keys.then(self.number.cmp(&other.number))
    }
}

/// Fills the index of a state that has all segments and no keys. These are given oldest first, each with the number of its segment.
pub fn merge(state: &mut State, segments: Vec<(u32, Keys)>) -> io::Result<()> {
    let mut heap: Vec<Box<Source>> = Vec::with_capacity(segments.len());
    for (number, keys) in segments {
        let record = KeyRecord { offset: 0, length: 0, stale: 0 };
        let mut source = Box::new(Source { number, keys, start: 0, key: Vec::new(), record });
        if source.advance()? {
            heap.push(source);
        }
    }
    heap.sort_by(|one, other| one.order(other));
    let mut index = Builder::default();
    let mut key = Vec::new();
    let mut newest: Option<Entry> = None;
    while let Some(top) = heap.first_mut() {
        if newest.is_some() && top.key != key {
            end(state, &mut index, &key, newest.take());
        }
        let KeyRecord { offset, length, stale } = top.record;
        let place = Place { segment: top.number, offset, length };
        newest = Some(Entry {
            place,
            stale: newest.map_or(stale, |older| older.replaced().saturating_add(stale)),
        });
        key.clone_from(&top.key);
        if !top.advance()? {
            heap.swap_remove(0);
        }
        sink(&mut heap);
    }
    end(state, &mut index, &key, newest);
    state.index = index.build();
    Ok(())
}

/// All versions of the key have been seen.
fn end(state: &mut State, index: &mut Builder, key: &[u8], newest: Option<Entry>) {
    if let Some(entry) = newest.filter(|entry| entry.place.is_value() || entry.stale > 0) {
        index.push(key, entry);
        state.count(key.len(), entry.place, true);
    }
}

/// Puts the topmost source where it belongs.
fn sink(heap: &mut [Box<Source>]) {
    let mut at = 0;
    loop {
        let (left, right) = (2 * at + 1, 2 * at + 2);
        let mut least = at;
        for child in [left, right] {
            if child < heap.len() && heap[child].order(&heap[least]).is_lt() {
                least = child;
            }
        }
        if least == at {
            return;
        }
        heap.swap(at, least);
        at = least;
    }
}
