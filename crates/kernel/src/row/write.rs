//! A client's write at its coordinator: adds one dot and one sibling, and drops the siblings that the client has seen.
//!
//! ```text
//!   clock    = clock ∪ context ∪ {new}
//!   siblings = { s : s.dot ∉ context } ∪ {new}
//! ```
//!
//! The dot's counter is one more than any that clock or context name for the actor. The context may name dots that this
//! replica has never held (A2 without A1): they are recorded as they are, gaps and all.
//!
//! A blind put replaces the local versions that it stands for ([`version`](crate::object::version)), as if its context
//! covered them, so a PUT that is repeated a hundred times leaves one sibling. Nothing is lost, since the value is the
//! same. Two versions cannot replace each other, since the new one is minted after the other is known. A put with a
//! context was computed from a read, so equal results are both kept. Only at the sibling limits are hidden duplicates
//! dropped.

use super::envelope::{MAX_OPERATIONS, OPERATION_HASH_BYTES, Row};
use crate::bytes::{MAX_NUMBER, Writer};
use crate::clock::{Actor, Clock, Dot, INCARNATION_BYTES};
use crate::digest::operation_hash;
use crate::fault::Fault;
use crate::object::attempts::{self, Fingerprints, MAX_SEEN, Prunable};
use crate::object::context::Context;
use crate::object::version::{Version, Visibility, is_name, visibilities};
use crate::object::{NewSibling, Object, Parts, Sibling, write_parts};
use smallvec::SmallVec;
use std::borrow::Cow;

/// The most bytes by which a written row exceeds row, context, operation, attributes and value together: an envelope,
/// the remembered operations, a clock entry and the head of a sibling with its fingerprint.
pub const WRITE_EXTRA_BYTES: usize = 352;

/// Siblings that stay, sorted by dot.
type Siblings<'x, 'a> = SmallVec<&'x Sibling<'a>, 4>;

/// A client's write.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    /// A deletion; its value must be empty.
    pub tombstone: bool,
    /// Marks the row as written over one that could not be read.
    pub incomplete: bool,
    /// The operation id was given by a client.
    pub operation_is_clients: bool,
    /// Wall time in milliseconds, below 2^48.
    pub wall_ms: u64,
    /// When it expires, in wall milliseconds, below 2^48.
    pub expiry_ms: Option<u64>,
    /// The operation id, at most 64 bytes.
    pub operation: &'a [u8],
    /// Content type and the like, opaque here.
    pub attributes: &'a [u8],
    /// The value.
    pub value: &'a [u8],
    /// The fingerprints that may be left out. `None`: write no fingerprints, because some member does not support them.
    pub prunable: Option<Prunable<'a>>,
}

/// How much a key may hold before a client has to merge: what readers are shown counts, so tombstones do not.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most live siblings.
    pub max_siblings: u64,
    /// The most bytes of their values.
    pub max_bytes: u64,
}

/// Applies a write to `row` (empty where the key is not here) and writes the new row into `out`, which must fit
/// everything that goes in and [`WRITE_EXTRA_BYTES`]. Returns the length.
pub fn apply_write(
    row: &[u8],
    fresh_actor: &Actor,
    context: &[u8],
    write: &Write<'_>,
    limits: &Limits,
    out: &mut [u8],
) -> Result<usize, Fault> {
    let local = Row::decode(row)?;
    let present = match row.is_empty() {
        true => None,
        false => Some(Object::decode(local.object).map_err(|_| Fault::BadRow)?),
    };
    let context = Context::split(context)?;
    let seen = match &present {
        Some(object) if object.clock_bytes == context.clock => Cow::Borrowed(&object.clock),
        _ => Cow::Owned(Clock::decode_context(context.clock)?),
    };
    let siblings = present.as_ref().map_or(&[][..], |object| &object.siblings);
    if is_known(write, siblings, local.operations) {
        return Err(Fault::Already);
    }
    let actor = local.actor.filter(|own| own[..INCARNATION_BYTES] == fresh_actor[..INCARNATION_BYTES]);
    let actor = actor.unwrap_or(fresh_actor);
    let base = present.as_ref().map(|object| &object.clock);
    let dot = next_dot(actor, base, &seen)?;
    let new = new_sibling(write, dot);
    new.check()?;
    let fingerprint = fingerprint(write, &new, if seen.is_empty() { &[] } else { context.clock });
    if attempts::was_seen(&fingerprint, siblings) {
        return Err(Fault::Already);
    }

    let mut surviving = Siblings::new();
    surviving.extend(siblings.iter().filter(|s| !(seen.contains(s.dot) || (write.tombstone && s.tombstone))));
    if !write.tombstone {
        let value = Version::from(&new);
        if seen.is_empty() {
            take_place(&value, &mut surviving);
        }
        if !limits.hold(held(&value, &surviving)) {
            take_place(&value, &mut surviving);
            keep_shown(&mut surviving);
            // A write that reduces the number of versions is never refused.
            let after = held(&value, &surviving);
            if !limits.hold(after) && after.0 >= shown(siblings) {
                return Err(Fault::TooManySiblings);
            }
        }
    }
    let extensions = match &write.prunable {
        Some(prunable) => {
            let is_whole = base.is_some_and(|clock| clock.covers(&seen));
            let named = if is_whole { &[] } else { context.fingerprints };
            let gone = siblings.iter().filter(|sibling| !stays(&surviving, sibling));
            // A late attempt is older than the versions here. Those that it replaces unseen say nothing about its
            // writer's past.
            let gone = gone.filter(|sibling| fingerprint.is_empty() || seen.contains(sibling.dot));
            let had_seen = seen_before(gone, &seen, named, prunable);
            attempts::take_copies(&mut surviving, std::iter::once(&had_seen[..]));
            attempts::encode(&fingerprint, &had_seen)
        }
        None => Fingerprints::new(),
    };
    let new = NewSibling { extensions: &extensions, ..new };
    let mut clock = match base {
        Some(base) if matches!(seen, Cow::Borrowed(_)) => base.clone(),
        Some(base) => base.union(&seen),
        None => seen.clone().into_owned(),
    };
    clock.insert(dot);

    let gone = siblings.iter().filter(|sibling| !stays(&surviving, sibling));
    let operations = remember_replaced(gone, local.operations);
    let incomplete = local.incomplete || write.incomplete;
    let mut writer = Writer::new(out);
    Row { actor: Some(actor), incomplete, operations: &operations, object: &[] }.write_head(&mut writer);
    let (optional_flags, extensions) = present.as_ref().map_or((0, &[][..]), Object::carried);
    let parts = Parts { optional_flags, clock: &clock, siblings: &surviving, new: Some(&new), extensions };
    write_parts(&parts, &mut writer);
    writer.finish()
}

/// A dot that neither the row nor the writer has seen.
fn next_dot<'a>(actor: &'a Actor, base: Option<&Clock<'_>>, seen: &Clock<'_>) -> Result<Dot<'a>, Fault> {
    let counter = 1 + seen.highest(actor).max(base.map_or(0, |clock| clock.highest(actor)));
    if counter > MAX_NUMBER { Err(Fault::Exhausted) } else { Ok(Dot { actor, counter }) }
}

fn new_sibling<'a>(write: &Write<'a>, dot: Dot<'a>) -> NewSibling<'a> {
    NewSibling {
        dot,
        tombstone: write.tombstone,
        operation_is_clients: write.operation_is_clients,
        wall_ms: write.wall_ms,
        operation: write.operation,
        expiry_ms: write.expiry_ms,
        attributes: write.attributes,
        extensions: &[],
        value: write.value,
    }
}

/// The operation's fingerprint if a client named it, else empty. Tombstones have none: they replace each other unseen,
/// and their duplicates are never shown.
fn fingerprint(write: &Write<'_>, new: &NewSibling<'_>, context: &[u8]) -> Fingerprints {
    let is_client = write.operation_is_clients && !write.tombstone;
    let is_named = write.prunable.is_some() && is_client && is_name(write.operation);
    if is_named { attempts::fingerprint(new, context)[..].into() } else { Fingerprints::new() }
}

/// The seen fingerprints of a new version: those of the versions that its context replaces, and those that all replaced
/// versions had seen. `named` comes from the context and covers versions that were never here.
fn seen_before<'x, 'a: 'x>(
    gone: impl Iterator<Item = &'x Sibling<'a>>,
    seen: &Clock<'_>,
    named: &[u8],
    prunable: &Prunable<'_>,
) -> Fingerprints {
    let mut versions = SmallVec::<&[u8], 2>::new();
    let mut before = SmallVec::<&[u8], 2>::new();
    for sibling in gone {
        if seen.contains(sibling.dot) {
            versions.push(sibling.fingerprint());
        }
        if sibling.wall_ms >= prunable.before_ms {
            before.push(sibling.seen());
        }
    }
    before.push(named);
    attempts::gather(&versions, &before, prunable, MAX_SEEN)
}

fn stays(surviving: &Siblings<'_, '_>, sibling: &Sibling<'_>) -> bool {
    surviving.binary_search_by(|other| other.dot.cmp(&sibling.dot)).is_ok()
}

/// Whether the operation is a sibling here, or (if a client named it) among those replaced here lately.
fn is_known(write: &Write<'_>, siblings: &[Sibling<'_>], operations: &[u8]) -> bool {
    if write.operation.is_empty() {
        return false;
    }
    let replaced = || {
        let hash = operation_hash(write.operation);
        operations.as_chunks::<OPERATION_HASH_BYTES>().0.contains(&hash)
    };
    siblings.iter().any(|s| s.operation == write.operation) || (write.operation_is_clients && replaced())
}

/// Live versions and the bytes of their values.
type Load = (u64, u64);

impl Limits {
    fn hold(&self, (count, bytes): Load) -> bool {
        count <= self.max_siblings && bytes <= self.max_bytes
    }
}

/// All that the row would hold with the value, repeats and all.
fn held(value: &Version<'_>, surviving: &[&Sibling<'_>]) -> Load {
    let live = surviving.iter().filter(|s| !s.tombstone);
    live.fold((1, value.value_bytes()), |(count, bytes), s| (count + 1, bytes + s.value.len() as u64))
}

/// Takes out those that the new value stands for.
fn take_place(value: &Version<'_>, surviving: &mut Siblings<'_, '_>) {
    surviving.retain(|s| s.tombstone || !value.stands_for(&Version::from(*s)));
}

/// Drops hidden live versions. All replicas order versions alike, so the first of equal versions survives everywhere.
fn keep_shown(surviving: &mut Siblings<'_, '_>) {
    let live: SmallVec<Version<'_>, 4> =
        surviving.iter().filter(|s| !s.tombstone).map(|s| Version::from(*s)).collect();
    let mut visibilities = visibilities(&live).into_iter();
    surviving.retain(|s| s.tombstone || visibilities.next() == Some(Visibility::Shown));
}

/// How many versions readers are shown.
fn shown(siblings: &[Sibling<'_>]) -> u64 {
    let mut siblings: Siblings<'_, '_> = siblings.iter().filter(|s| !s.tombstone).collect();
    keep_shown(&mut siblings);
    siblings.len() as u64
}

/// Puts the named operations of replaced siblings in front of the remembered ones.
pub(super) fn remember_replaced<'x, 'a: 'x>(
    replaced: impl Iterator<Item = &'x Sibling<'a>>,
    known: &[u8],
) -> SmallVec<u8, { MAX_OPERATIONS * OPERATION_HASH_BYTES }> {
    let mut operations = SmallVec::new();
    let hashes = replaced.filter(|s| s.operation_is_clients).map(|s| operation_hash(s.operation));
    for hash in hashes.take(MAX_OPERATIONS) {
        operations.extend_from_slice_copy(&hash);
    }
    let fresh = operations.len();
    for hash in known.as_chunks::<OPERATION_HASH_BYTES>().0 {
        let again = operations[..fresh].as_chunks::<OPERATION_HASH_BYTES>().0.contains(hash);
        if !again && operations.len() < MAX_OPERATIONS * OPERATION_HASH_BYTES {
            operations.extend_from_slice_copy(hash);
        }
    }
    operations
}
