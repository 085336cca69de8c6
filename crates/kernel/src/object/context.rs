//! Contexts, which clients carry from an answer to their next write. A context is a clock, preceded by the fingerprints
//! of the named versions that it covers ([`attempts`]), because the next coordinator may never have held those
//! versions:
//!
//! ```text
//! context = [clock]    or    [2][number of fingerprints][fingerprint 8] … [clock]        no bytes at all: the empty
//! clock
//! ```

use super::attempts::{self, FINGERPRINT_BYTES, Prunable};
use super::version::Version;
use super::{Object, Sibling};
use crate::bytes::{Reader, Writer};
use crate::clock::{Clock, Dot};
use crate::fault::Fault;
use smallvec::SmallVec;

/// The most fingerprints in a context, which has to fit a header. The others are found in the stored versions.
pub const MAX_NAMED: usize = 24;

/// The first byte of a context with fingerprints; a clock begins with 1.
const WITH_FINGERPRINTS: u8 = 2;

/// The parts of a context. The clock is not decoded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Context<'a> {
    /// The clock's bytes.
    pub clock: &'a [u8],
    /// Of versions that it covers; newest first.
    pub fingerprints: &'a [u8],
}

impl<'a> Context<'a> {
    /// Takes it apart.
    pub fn split(bytes: &'a [u8]) -> Result<Self, Fault> {
        if bytes.first() != Some(&WITH_FINGERPRINTS) {
            return Ok(Context { clock: bytes, fingerprints: &[] });
        }
        let mut reader = Reader::new(&bytes[1..]);
        let fingerprints =
            reader.byte().and_then(|count| reader.take(usize::from(count) * FINGERPRINT_BYTES));
        match fingerprints {
            Some(fingerprints) if !fingerprints.is_empty() && !reader.rest().is_empty() => {
                Ok(Context { clock: reader.rest(), fingerprints })
            }
            _ => Err(Fault::BadContext),
        }
    }

    /// Takes it apart and reads its clock.
    pub fn clock_of(bytes: &'a [u8]) -> Result<Clock<'a>, Fault> {
        Clock::decode_context(Context::split(bytes)?.clock)
    }
}

/// Writes the context of a client that has seen the siblings chosen by `is_seen`. It also covers all replaced versions,
/// so it lists their fingerprints too.
fn write_context<'a>(
    object: &Object<'a>,
    is_seen: impl Fn(&Sibling<'a>) -> bool,
    out: &mut [u8],
    write_clock: impl FnOnce(&mut Writer<'_>),
) -> Result<usize, Fault> {
    let mut versions = SmallVec::<&[u8], 2>::new();
    let mut before = SmallVec::<&[u8], 2>::new();
    let mut beside = SmallVec::<&[u8], 2>::new();
    for sibling in object.siblings.iter().filter(|sibling| !sibling.extensions.is_empty()) {
        if is_seen(sibling) {
            versions.push(sibling.fingerprint());
            before.push(sibling.seen());
        } else {
            beside.push(sibling.seen());
        }
    }
    let mut writer = Writer::new(out);
    let mut fingerprints = attempts::gather(&versions, &before, &Prunable::default(), MAX_NAMED);
    // Versions that other writers replaced get the remaining slots.
    if beside.iter().any(|seen| !seen.is_empty()) {
        let more = attempts::gather(&[], &beside, &Prunable::default(), MAX_NAMED);
        attempts::add(&mut fingerprints, &more, MAX_NAMED);
    }
    if !fingerprints.is_empty() {
        writer.byte(WITH_FINGERPRINTS);
        writer.byte((fingerprints.len() / FINGERPRINT_BYTES) as u8);
        writer.put(&fingerprints);
    }
    write_clock(&mut writer);
    writer.finish()
}

/// Writes the context that covers the whole object into `out`, which must fit the object. Returns the length.
pub fn read_context(object: &[u8], out: &mut [u8]) -> Result<usize, Fault> {
    let object = Object::decode(object)?;
    write_context(&object, |_| true, out, |writer| writer.put(object.clock_bytes))
}

/// Writes the context for the answer to a write into `out`, and returns the length. It is the object's clock without
/// the live siblings that the writer has not seen, so it covers the write, its context, and replaced versions. It also
/// covers live duplicates of the write: the first attempt must not reappear beside the client's next write.
pub fn written_context(object: &[u8], written: Dot<'_>, out: &mut [u8]) -> Result<usize, Fault> {
    let object = Object::decode(object)?;
    let own = object.live().find(|sibling| sibling.dot == written).map(Version::from);
    let is_own = |other: &Version<'_>| own.is_some_and(|own| own.includes(other));
    let is_unseen = |sibling: &Sibling<'_>| {
        !sibling.tombstone && sibling.dot != written && !is_own(&Version::from(sibling))
    };
    let clock = object
        .clock
        .without(object.siblings.iter().filter(|sibling| is_unseen(sibling)).map(|sibling| sibling.dot));
    write_context(&object, |sibling| !is_unseen(sibling), out, |writer| clock.write(writer))
}

/// Whether the object's clock contains every dot of the context.
pub fn covers_context(object: &[u8], context: &[u8]) -> Result<bool, Fault> {
    let object = Object::decode(object)?;
    let Context { clock, .. } = Context::split(context)?;
    Ok(object.clock_bytes == clock || object.clock.covers(&Clock::decode_context(clock)?))
}

/// How many live siblings of the object the context covers.
pub fn live_covered(object: &[u8], context: &[u8]) -> Result<usize, Fault> {
    let object = Object::decode(object)?;
    let clock = Context::clock_of(context)?;
    Ok(object.live().filter(|sibling| clock.contains(sibling.dot)).count())
}
