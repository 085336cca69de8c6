//! Reads look up all places at once, then fetch the values. Segments stay open while they are read, so the result is a
//! snapshot.

use crate::Log;
use crate::batch::{RECORD_HEAD, checked, size_of};
use crate::fault::{Fault, Kind};
use crate::index::{Entry, Place};
use crate::segment::Segment;
use crate::state::State;
use std::sync::Arc;

/// The most bytes that `get_now` copies, since it runs on a busy thread.
const MOST_NOW: u64 = 128 * 1024;

/// A value, at the end of the record that was read.
pub struct Row {
    record: Vec<u8>,
    value: usize,
}

impl Row {
    /// The value.
    pub fn value(&self) -> &[u8] {
        &self.record[self.value..]
    }
}

/// Rows in byte order, one after the other: `[length of the key u32][length of the value u32][key][value]`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The encoded rows.
    pub bytes: Vec<u8>,
    /// The range holds nothing after them.
    pub done: bool,
}

impl Log {
    /// One slot for each key. Fails where a record is not what was written.
    pub fn get(&self, keys: &[&[u8]]) -> Result<Vec<Option<Row>>, Fault> {
        let places: Vec<_> = {
            let state = self.state();
            keys.iter().map(|key| find(&state, key)).collect()
        };
        let rows = keys.iter().zip(places).map(|(key, place)| {
            let Some((segment, place)) = place else { return Ok(None) };
            let record = read_record(&segment, key.len(), place)?;
            Ok(Some(Row { record, value: RECORD_HEAD + key.len() }))
        });
        rows.collect()
    }

    /// A non-blocking `get`. Returns `None` if it would have to wait or copy too much: call `get` then.
    pub fn get_now(&self, keys: &[&[u8]]) -> Option<Vec<Option<Row>>> {
        let places: Vec<_> = {
            let state = self.state.try_read().ok()?;
            keys.iter().map(|key| find(&state, key)).collect()
        };
        let bytes: u64 = places.iter().flatten().map(|(_, place)| u64::from(place.length)).sum();
        if bytes > MOST_NOW {
            return None;
        }
        let rows = keys.iter().zip(places).map(|(key, place)| {
            let Some((segment, place)) = place else { return Some(None) };
            let mut record = vec![0; size_of(key.len(), place.length) as usize];
            let offset = u64::from(place.offset);
            let is_there = (self.calls.read_now)(segment.file(), &mut record, offset)
                && checked(&record, segment.nonce, offset) == Some(record.len());
            is_there.then(|| Some(Row { record, value: RECORD_HEAD + key.len() }))
        });
        rows.collect()
    }

    /// Rows from `from` on, up to `to`: at most `max_rows`, and none after the one that reaches `max_bytes` of keys and
    /// values. With `reverse` the page begins at the last row of the range.
    ///
    /// A damaged value is returned as it is, and an unreadable one as zeros, so that neither hides other rows. Callers
    /// keep their own checksums in the values.
    pub fn scan(
        &self,
        from: &[u8],
        to: Option<&[u8]>,
        reverse: bool,
        max_rows: usize,
        max_bytes: u64,
    ) -> Result<Page, Fault> {
        let mut page = Page { bytes: Vec::new(), done: true };
        let mut wanted: Vec<(Arc<Segment>, Place, usize, usize)> = Vec::new();
        let mut taken = 0;
        {
            let state = self.state();
            let visit = |key: &[u8], entry: Entry| {
                let place = entry.place;
                if key < from || to.is_some_and(|to| key >= to) {
                    return false;
                }
                if !place.is_value() {
                    return true;
                }
                if wanted.len() >= max_rows || taken >= max_bytes {
                    page.done = false;
                    return false;
                }
                let Some(part) = state.parts.get(&place.segment) else { return true };
                taken += key.len() as u64 + u64::from(place.length);
                page.bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
                page.bytes.extend_from_slice(&place.length.to_le_bytes());
                page.bytes.extend_from_slice(key);
                let start = page.bytes.len();
                page.bytes.resize(start + place.length as usize, 0);
                wanted.push((part.segment.clone(), place, key.len(), start));
                true
            };
            if reverse { state.index.walk_back(to, visit) } else { state.index.walk(from, visit) }
        }
        // In the order of the disk.
        wanted.sort_unstable_by_key(|(_, place, ..)| (place.segment, place.offset));
        for (segment, place, key, start) in wanted {
            let value = &mut page.bytes[start..start + place.length as usize];
            let read = segment.read(value, u64::from(place.offset) + (RECORD_HEAD + key) as u64);
            match read.map_err(Fault::from) {
                Err(Fault { kind: Kind::Corrupt | Kind::Io, .. }) => value.fill(0),
                result => result?,
            }
        }
        Ok(page)
    }
}

fn find(state: &State, key: &[u8]) -> Option<(Arc<Segment>, Place)> {
    let place = state.index.get(key).filter(|entry| entry.place.is_value())?.place;
    Some((state.parts.get(&place.segment)?.segment.clone(), place))
}

/// Reads the record at this place and verifies it.
pub fn read_record(segment: &Segment, key: usize, place: Place) -> Result<Vec<u8>, Fault> {
    let mut record = vec![0; size_of(key, place.length) as usize];
    segment.read(&mut record, u64::from(place.offset))?;
    match checked(&record, segment.nonce, u64::from(place.offset)) {
        Some(size) if size == record.len() => Ok(record),
        _ => Err(Fault::corrupt("a record is damaged")),
    }
}
