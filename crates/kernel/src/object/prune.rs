//! Version-vector pruning: removes the clock entries of actors that have no sibling left.
//!
//! ```text
//!   prune(clock, siblings) = ({ d ∈ clock : d's actor has a sibling, or is LIVES }, siblings)
//! ```
//!
//! An actor is never used again once its node has taken a newer one, so a key that outlives a hundred restarts has a
//! hundred entries. They serve to recognise an old sibling that comes back. Pruning is safe only when no such sibling
//! is left anywhere; otherwise a replaced value reappears. An entry that has a sibling stays whole, because other
//! objects may still hold its earlier dots.

use super::Object;
use super::codec::{Parts, write_parts};
use crate::bytes::Writer;
use crate::clock::{Actor, Clock};
use crate::fault::Fault;
use crate::object::Sibling;
use smallvec::SmallVec;

/// Its counter numbers the lives of a document (src/protocol/documents/lives.ts). It never has a sibling, but without it
/// an update that read a deleted document would be applied to the next one.
const LIVES: &Actor = b"lifetime\xff\xff\xff\xff\xff\xff";

/// Whether this actor's entry is still needed. Siblings are sorted by dot, and so by actor.
fn is_held(siblings: &[Sibling<'_>], actor: &Actor) -> bool {
    let at = siblings.partition_point(|sibling| sibling.dot.actor < actor);
    actor == LIVES || siblings.get(at).is_some_and(|sibling| sibling.dot.actor == actor)
}

impl<'a> Object<'a> {
    /// The clock entries that pruning keeps.
    pub(crate) fn held_clock(&self) -> Clock<'a> {
        self.clock.only(|actor| is_held(&self.siblings, actor))
    }

    /// Writes this object with another clock.
    pub(crate) fn write_with(&self, clock: &Clock<'a>, writer: &mut Writer<'_>) {
        let siblings: SmallVec<&Sibling<'a>, 4> = self.siblings.iter().collect();
        let (optional_flags, extensions) = self.carried();
        write_parts(&Parts { optional_flags, clock, siblings: &siblings, new: None, extensions }, writer);
    }
}

/// Counts the clock entries that pruning would remove.
pub fn unused_entries(object: &[u8]) -> Result<usize, Fault> {
    let object = Object::decode(object)?;
    Ok(object.clock.entries().iter().filter(|entry| !is_held(&object.siblings, entry.actor)).count())
}

/// Writes the object without its unused entries into `out`, which must fit the object. Returns the length.
pub fn prune(object: &[u8], out: &mut [u8]) -> Result<usize, Fault> {
    let object = Object::decode(object)?;
    let mut writer = Writer::new(out);
    object.write_with(&object.held_clock(), &mut writer);
    writer.finish()
}
