//! A rewrite compacts every segment once, so that no file keeps a value that was replaced or deleted before it began.

use crate::compaction_picker::Run;
use crate::fault::{Fault, Kind};
use crate::{Log, lock};
use std::cmp::Reverse;

impl Log {
    /// Begins a rewrite, in place of any earlier one. Returns the number of steps.
    pub fn begin_rewrite(&self) -> Result<u32, Fault> {
        let mut left = lock(&self.compacting);
        let newest = self.roll()?;
        let state = self.state();
        let end = state.parts[&newest].segment.span.first;
        let position = |number: &u32| state.parts[number].segment.span.first;
        *left = state.parts.keys().copied().filter(|number| position(number) < end).collect();
        // The oldest goes first, because a deletion can only be dropped after the values that it hides.
        left.sort_by_key(|number| Reverse(position(number)));
        Ok(left.len() as u32)
    }

    /// Compacts the next segment, unless the background thread has. Returns the number of steps left.
    pub fn rewrite_step(&self) -> Result<u32, Fault> {
        let mut left = lock(&self.compacting);
        let Some(&number) = left.last() else { return Ok(0) };
        self.finish_full()?;
        let part = self.state().parts.get(&number).map(|part| (part.live, part.damaged));
        if let Some((live, is_damaged)) = part {
            if is_damaged {
                return Err(Fault::new(Kind::Corrupt, "a file of the log is damaged"));
            }
            if (self.calls.disk_space)(&self.directory).is_some_and(|(free, _)| free < 2 * live) {
                return Err(Fault::new(Kind::Full, "the disk has no room for a copy of one file of the log"));
            }
            self.compact_run(&Run { numbers: vec![number], hurried: true })?;
        }
        left.pop();
        Ok(left.len() as u32)
    }
}
