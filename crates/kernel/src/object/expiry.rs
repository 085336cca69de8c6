//! Versions with an expiry time. Nothing here reads a clock: callers pass the time.
//!
//! Both changes move an object up in the lattice of [`merge`](fn@super::merge::merge), so they spread like any write:
//!
//! - A *touch* raises expiries in place. Of two siblings with one dot the join keeps the greater bytes, which is the later expiry.
//!   A delete that covers the dot removes the touched version too, in whatever order replicas hear of the two.
//! - *Expiry* takes versions out and leaves their dots in the clock, like a delete without a tombstone.

use super::codec::{Parts, write_parts};
use super::{Object, Sibling};
use crate::bytes::Writer;
use crate::fault::Fault;
use smallvec::SmallVec;

/// Expiries are stored in 48 bits.
const MAX_EXPIRY_MS: u64 = (1 << 48) - 1;

impl Sibling<'_> {
    fn has_expired(&self, now_ms: u64) -> bool {
        self.expiry_ms.is_some_and(|expiry_ms| expiry_ms <= now_ms)
    }
}

impl<'a> Object<'a> {
    /// The value that was written last. Dots break ties, so that all replicas choose the same.
    fn newest(&self) -> Option<&Sibling<'a>> {
        self.live().max_by_key(|sibling| (sibling.wall_ms, sibling.dot))
    }

    fn write_only(&self, keeps: impl Fn(&Sibling<'a>) -> bool, out: &mut [u8]) -> Result<usize, Fault> {
        let siblings: SmallVec<&Sibling<'a>, 4> =
            self.siblings.iter().filter(|sibling| sibling.tombstone || keeps(sibling)).collect();
        let (optional_flags, extensions) = self.carried();
        let parts = Parts { optional_flags, clock: &self.clock, siblings: &siblings, new: None, extensions };
        let mut writer = Writer::new(out);
        write_parts(&parts, &mut writer);
        writer.finish()
    }
}

/// Writes the object as readers see it at `now_ms` into `out`, which must fit the object. Returns the number of bytes.
/// With `newest` the value written last is chosen first, and only then asked whether it has ended.
pub fn visible(object: &[u8], now_ms: u64, newest: bool, out: &mut [u8]) -> Result<usize, Fault> {
    let object = Object::decode(object)?;
    let chosen = object.newest().filter(|_| newest).map(|sibling| sibling.dot);
    object.write_only(|s| !s.has_expired(now_ms) && chosen.is_none_or(|dot| dot == s.dot), out)
}

/// Writes the object without the values that had ended at `now_ms`. With `newest`, an ended value that was written last takes
/// the older ones along: they were hidden behind it, and would come back.
pub fn without_expired(object: &[u8], now_ms: u64, newest: bool, out: &mut [u8]) -> Result<usize, Fault> {
    let object = Object::decode(object)?;
    let all_go = newest && object.newest().is_some_and(|sibling| sibling.has_expired(now_ms));
    object.write_only(|sibling| !all_go && !sibling.has_expired(now_ms), out)
}

/// Writes the object with every expiry between `now_ms` and `expiry_ms` raised to `expiry_ms`. Its length stays the same.
pub fn touch(object: &[u8], now_ms: u64, expiry_ms: u64, out: &mut [u8]) -> Result<usize, Fault> {
    if expiry_ms > MAX_EXPIRY_MS {
        return Err(Fault::BadWrite);
    }
    let decoded = Object::decode(object)?;
    let out = out.get_mut(..object.len()).ok_or(Fault::OutTooSmall)?;
    out.copy_from_slice(object);
    for sibling in
        decoded.live().filter(|sibling| !sibling.has_expired(now_ms) && sibling.has_expired(expiry_ms))
    {
        // The expiry follows the operation, which is a slice of the object.
        let at = sibling.operation.as_ptr_range().end.addr() - object.as_ptr().addr();
        Writer::new(&mut out[at..]).u48(expiry_ms);
    }
    Ok(object.len())
}
