//! Compaction: replaces adjacent segments by one that holds only their live records.
//!
//! It works in small steps, and pauses after each for as long as it took. Nothing changes until the new segment is
//! durable under its final name. From then on the old ones are obsolete, even if a restart still finds them.

use crate::batch::{Batch, DELETED, RECORD_HEAD, Record, size_of};
use crate::compaction_picker::Run;
use crate::fault::{Fault, Kind};
use crate::index::{MANY, Place};
use crate::keys::Keys;
use crate::reading::read_record;
use crate::recovery::finish;
use crate::segment::{HEADER, Reach, Segment, Span, used_up};
use crate::state::{Part, State};
use crate::{Log, lock};
use std::{collections::BTreeMap, fs, sync::Arc, thread, time::Instant};

/// Bytes copied between two pauses.
const STEP_BYTES: usize = 1024 * 1024;
/// Keys examined at a time while writes are locked out.
const STEP_KEYS: usize = 512;

/// A key among the records of a run.
struct Version {
    key: (usize, usize),
    place: Place,
    stale: u16,
}

/// What becomes of a run.
#[derive(Default)]
struct Plan {
    keys: Vec<u8>,
    /// Records to copy, and where they are.
    kept: Vec<((usize, usize), Place)>,
    /// Deletions that are no longer needed.
    forgotten: Vec<((usize, usize), Place)>,
    /// Older values that will be gone.
    purged: Vec<((usize, usize), u32)>,
}

impl Plan {
    fn key(&self, (start, end): (usize, usize)) -> &[u8] {
        &self.keys[start..end]
    }
}

impl Log {
    /// Finishes full segments, then compacts one run. False: there was none.
    pub fn compact(&self) -> Result<bool, Fault> {
        let _alone = lock(&self.compacting);
        self.finish_full()?;
        let Some(run) = self.choose() else { return Ok(false) };
        self.compact_run(&run).map(|()| true)
    }

    /// The caller holds `compacting`.
    pub(crate) fn compact_run(&self, run: &Run) -> Result<(), Fault> {
        let result = self.replace(run);
        if let Err(Fault { kind: Kind::Corrupt | Kind::Io, .. }) = result {
            // These segments are skipped until the next start. Other replicas restore the unreadable rows.
            let mut state = self.change();
            for number in &run.numbers {
                if let Some(part) = state.parts.get_mut(number) {
                    part.damaged = true;
                }
            }
        }
        result
    }

    /// Gives full segments their key files.
    pub(crate) fn finish_full(&self) -> Result<(), Fault> {
        let full: Vec<_> = {
            let state = self.state();
            let newest = state.parts.values().map(|part| part.segment.span.last).max();
            let is_full =
                |part: &Part| !part.finished && !part.damaged && Some(part.segment.span.last) != newest;
            let full = state.parts.iter().filter(|(_, part)| is_full(part));
            full.map(|(&number, part)| (number, part.segment.clone(), part.length)).collect()
        };
        for (number, segment, length) in full {
            let finished = self
                .keys_of(&segment, length)
                .and_then(|keys| finish(&self.directory, &segment, length, &keys, &self.calls));
            let is_damaged = matches!(finished, Err(Fault { kind: Kind::Corrupt | Kind::Io, .. }));
            if let Some(part) = self.change().parts.get_mut(&number) {
                (part.finished, part.damaged) = (finished.is_ok(), is_damaged);
            }
            if !is_damaged {
                finished?;
            }
        }
        Ok(())
    }

    fn replace(&self, run: &Run) -> Result<(), Fault> {
        let segments: BTreeMap<u32, (Arc<Segment>, u64)> = {
            let state = self.state();
            let part = |number: &u32| {
                state.parts.get(number).map(|part| (*number, (part.segment.clone(), part.length)))
            };
            run.numbers.iter().filter_map(part).collect()
        };
        let spans = || segments.values().map(|(segment, _)| segment.span);
        let generation = spans().map(|span| span.generation).max().unwrap_or(0);
        let span = Span {
            first: spans().map(|span| span.first).min().unwrap_or(1),
            last: spans().map(|span| span.last).max().unwrap_or(1),
            generation: generation.checked_add(1).ok_or_else(used_up)?,
        };
        let before = segments.values().min_by_key(|(segment, _)| segment.span.first);
        let before = before.map_or(0, |(segment, _)| segment.reach.before);
        let plan = self.plan(run, &segments, span.first == 1)?;
        // Newer records must be durable before the ones that they replaced are deleted.
        let written =
            self.sync().and_then(|reach| self.copy(run, &plan, &segments, (span, Reach { before, ..reach })));
        if written.is_err() {
            for extension in ["log-new", "keys"] {
                let _ = fs::remove_file(span.path(&self.directory, extension));
            }
        }
        let (segment, length, places) = written?;
        self.publish(span)?;
        self.switch(run, &plan, segment, length, &places);
        Ok(())
    }

    /// Looks at every key of the run. `oldest`: no segment is older.
    fn plan(
        &self,
        run: &Run,
        segments: &BTreeMap<u32, (Arc<Segment>, u64)>,
        oldest: bool,
    ) -> Result<Plan, Fault> {
        let mut plan = Plan::default();
        let mut versions = Vec::new();
        for &number in &run.numbers {
            let Some((segment, length)) = segments.get(&number) else { continue };
            let (mut keys, mut key) = (self.keys_of(segment, *length)?, Vec::new());
            while let Some(record) = keys.next(&mut key)? {
                let start = plan.keys.len();
                plan.keys.extend_from_slice(&key);
                let place = Place { segment: number, offset: record.offset, length: record.length };
                versions.push(Version { key: (start, plan.keys.len()), place, stale: record.stale });
            }
        }
        versions.sort_by(|one, other| plan.key(one.key).cmp(plan.key(other.key)));
        let mut versions = &*versions;
        while !versions.is_empty() {
            let state = self.state();
            for _ in 0..STEP_KEYS {
                let same = |version: &&Version| plan.key(version.key) == plan.key(versions[0].key);
                let (of_key, rest) = versions.split_at(versions.iter().take_while(same).count());
                if of_key.is_empty() {
                    break;
                }
                judge(&state, &mut plan, of_key, oldest);
                versions = rest;
                if rest.is_empty() {
                    break;
                }
            }
        }
        // In the order of the disk.
        plan.kept.sort_unstable_by_key(|(_, place)| (place.segment, place.offset));
        Ok(plan)
    }

    /// Copies the kept records into a new segment. Returns its length and their new places, in order.
    fn copy(
        &self,
        run: &Run,
        plan: &Plan,
        segments: &BTreeMap<u32, (Arc<Segment>, u64)>,
        (span, reach): (Span, Reach),
    ) -> Result<(Segment, u64, Vec<u32>), Fault> {
        let output = Segment::create(&self.directory, span, reach, "log-new")?;
        let (mut at, mut places) = (HEADER as u64, Vec::with_capacity(plan.kept.len()));
        let mut left = &*plan.kept;
        while !left.is_empty() {
            let begun = Instant::now();
            if self.signal.stopped() {
                return Err(Fault::new(Kind::Unknown, "the log is being closed"));
            }
            let mut batch = Batch::new(0, STEP_BYTES);
            while let [(key, place), rest @ ..] = left
                && (batch.is_empty()
                    || batch.len() + size_of(key.1 - key.0, place.length) as usize <= STEP_BYTES)
            {
                let key = plan.key(*key);
                if place.length == DELETED {
                    batch.delete(key)?;
                } else {
                    let (segment, _) = &segments[&place.segment];
                    batch.put(key, &read_record(segment, key.len(), *place)?[RECORD_HEAD + key.len()..])?;
                }
                left = rest;
            }
            output.write(batch.seal(output.nonce, at), at)?;
            (self.calls.sync)(output.file())?;
            places.extend(batch.records(at).map(|record| record.offset));
            at += batch.len() as u64;
            if !run.hurried {
                thread::sleep(begun.elapsed());
            }
        }
        let records = plan.kept.iter().zip(&places);
        let records = records.map(|(&(key, place), &offset)| Record {
            offset,
            key: plan.key(key),
            length: place.length,
        });
        finish(&self.directory, &output, at, &Keys::of(records.collect()), &self.calls)?;
        Ok((output, at, places))
    }

    /// Renames the new segment into place. After a failure the next opening may find the old or the new files. Both are
    /// valid, as long as neither is compacted again.
    fn publish(&self, span: Span) -> Result<(), Fault> {
        let path = |extension| span.path(&self.directory, extension);
        let named =
            fs::rename(path("log-new"), path("log")).and_then(|()| (self.calls.sync_names)(&self.directory));
        if named.is_err() {
            self.signal.stop();
        }
        Ok(named?)
    }

    /// Points all reads at the new segment.
    fn switch(&self, run: &Run, plan: &Plan, segment: Segment, length: u64, places: &[u32]) {
        let number = self.change().add(Arc::new(segment), length, true);
        let moved: Vec<_> = plan.kept.iter().zip(places).collect();
        for step in moved.chunks(STEP_KEYS) {
            let mut state = self.change();
            for ((key, from), offset) in step {
                let to = Place { segment: number, offset: **offset, length: from.length };
                state.moved(plan.key(*key), *from, to);
            }
        }
        for step in plan.forgotten.chunks(STEP_KEYS) {
            let mut state = self.change();
            step.iter().for_each(|(key, place)| state.forget(plan.key(*key), *place));
        }
        for step in plan.purged.chunks(STEP_KEYS) {
            let mut state = self.change();
            step.iter().for_each(|(key, values)| state.purged(plan.key(*key), *values));
        }
        let replaced: Vec<Part> = {
            let mut state = self.change();
            run.numbers.iter().filter_map(|number| state.parts.remove(number)).collect()
        };
        // Files are deleted outside the lock.
        replaced.iter().for_each(|part| part.segment.mark_obsolete());
    }
}

/// A record is kept if it is the newest of its key; a deletion only if an older value will still be there.
fn judge(state: &State, plan: &mut Plan, versions: &[Version], oldest: bool) {
    let values: u32 = versions.iter().map(|one| u32::from(one.stale) + u32::from(one.place.is_value())).sum();
    let Some(newest) = versions.last() else { return };
    let entry = state.index.get(plan.key(newest.key)).filter(|entry| entry.place == newest.place);
    let gone = match entry {
        Some(entry) if entry.place.is_value() => {
            plan.kept.push((newest.key, newest.place));
            values - 1
        }
        Some(entry) if !oldest && (entry.stale == MANY || u32::from(entry.stale) > values) => {
            plan.kept.push((newest.key, newest.place));
            values
        }
        Some(_) => {
            plan.forgotten.push((newest.key, newest.place));
            values
        }
        None => values,
    };
    if gone > 0 {
        plan.purged.push((newest.key, gone));
    }
}
