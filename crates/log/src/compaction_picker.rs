//! Which segments to compact next.

use crate::state::Part;
use crate::{Log, lock};
use std::{sync::atomic::Ordering, time::Duration};

/// This many adjacent segments are merged if they fit into half a segment.
const SMALL_NEIGHBOURS: usize = 8;
/// The largest run, in full segments. Compaction holds a second copy of a run's keys in memory.
const MOST_SEGMENTS: u64 = 2;
/// Below this much free space, even small savings are worth a compaction.
const LOW_SPACE_BYTES: u64 = 512 * 1024 * 1024;
/// If a segment takes longer to fill, the disk has time for smaller savings.
const QUIET: Duration = Duration::from_secs(60);

/// Neighbours to replace, oldest first.
pub struct Run {
    /// The segment numbers, as in `Place`.
    pub numbers: Vec<u32>,
    /// Compact without pauses.
    pub hurried: bool,
}

impl Log {
    /// The segment with the largest share of dead bytes, if that is worth it, with neighbours that have little left. Else many small ones.
    pub(crate) fn choose(&self) -> Option<Run> {
        let (free, disk) = (self.calls.disk_space)(&self.directory).unwrap_or((u64::MAX, u64::MAX));
        let state = self.state();
        let mut parts: Vec<(u32, &Part)> = state.parts.iter().map(|(&number, part)| (number, part)).collect();
        parts.sort_by_key(|(_, part)| part.segment.span.first);
        let floor = self.floor_bytes.load(Ordering::Relaxed);
        let is_full = free < floor.saturating_add(floor / 4);
        let is_pressed = free < LOW_SPACE_BYTES.min(disk / 2).max(floor.saturating_mul(2));
        // A segment is compacted once one in this many of its bytes is dead.
        let least = match (is_full, is_pressed) {
            (true, _) => 32,
            (false, true) => 8,
            (false, false) if lock(&self.rolled).elapsed() > QUIET => 4,
            (false, false) => 2,
        };
        // The new segment needs its space before the old ones are deleted.
        let fits = |run: &[(u32, &Part)]| 2 * sum(run, |part| part.live) <= free;
        let is_worth = |part: &Part| may(part) && part.dead() * least >= part.length;
        let worst = (0..parts.len())
            .filter(|&at| is_worth(parts[at].1) && fits(&parts[at..=at]))
            .max_by_key(|&at| parts[at].1.dead() * 1000 / parts[at].1.length);
        let run = match worst {
            Some(at) => self.with_neighbours(&parts, at, fits),
            None => parts.windows(SMALL_NEIGHBOURS).find(|run| {
                let is_small = 2 * sum(run, |part| part.length) <= self.segment_bytes;
                is_small && run.iter().all(|(_, part)| may(part)) && fits(run)
            })?,
        };
        let is_behind = sum(&parts, Part::dead) * 4 > sum(&parts, |part| part.length) * 3;
        let numbers = run.iter().map(|&(number, _)| number).collect();
        Some(Run { numbers, hurried: is_pressed || is_behind })
    }

    fn with_neighbours<'a, 'b>(
        &self,
        parts: &'a [(u32, &'b Part)],
        at: usize,
        fits: impl Fn(&[(u32, &Part)]) -> bool,
    ) -> &'a [(u32, &'b Part)] {
        let joins = |part: &Part, run: &[(u32, &Part)]| {
            let is_small = sum(run, |part| part.live) <= self.segment_bytes
                && sum(run, |part| part.length) <= MOST_SEGMENTS * self.segment_bytes;
            may(part) && part.live * 4 <= self.segment_bytes && is_small && fits(run)
        };
        let (mut from, mut to) = (at, at + 1);
        while to < parts.len() && joins(parts[to].1, &parts[from..=to]) {
            to += 1;
        }
        while from > 0 && joins(parts[from - 1].1, &parts[from - 1..to]) {
            from -= 1;
        }
        &parts[from..to]
    }
}

fn may(part: &Part) -> bool {
    part.finished && !part.damaged
}

fn sum(run: &[(u32, &Part)], bytes: impl Fn(&Part) -> u64) -> u64 {
    run.iter().map(|(_, part)| bytes(part)).sum()
}
