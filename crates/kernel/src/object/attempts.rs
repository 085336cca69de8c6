//! Removes the duplicates that retried writes leave behind.
//!
//! A client that gets no answer retries its put, often through another node. That node may not know the first attempt
//! and mints its own dot, so there are two copies, A1 and B1. The client only hears of B1 and goes on with its context:
//! C1 replaces B1, and no context ever covers A1.
//!
//! So a version that a client named carries a *fingerprint* of its operation, the same for every attempt. Each version
//! also carries the fingerprints that its writer had *seen*: those of the versions that its context covers, and those
//! that they had seen. A merge drops a version whose fingerprint another version has seen. Its dot stays in the clock,
//! so it cannot come back.
//!
//! ```text
//!   here   A1 (w7)                      A1 is the first attempt of w7
//!   there  C1 (w8, seen: w7)            C1's writer had seen B1, the second one
//!   joined C1                           with {A1 B1 C1} in the clock
//! ```
//!
//! This loses no write. The fingerprint covers the operation's name, value and *context*, so all copies have the same
//! past, and a writer that has seen one copy is later than all of them. "Has seen a copy of" therefore has no cycles,
//! and the latest version survives.

use super::{NewSibling, Sibling, extensions};
use crate::bytes::Writer;
use crate::digest::fingerprint_of;
use smallvec::SmallVec;

/// Bytes of a fingerprint.
pub const FINGERPRINT_BYTES: usize = 8;

/// The most fingerprints that a version carries of what its writer had seen; the newest stay.
pub const MAX_SEEN: usize = 256;

/// Types of a sibling's extensions: its own fingerprint, and those that its writer had seen, newest first.
const OWN: u64 = 1;
const SEEN: u64 = 2;

/// Fingerprints one after another.
pub type Fingerprints = SmallVec<u8, { 8 * FINGERPRINT_BYTES }>;

/// Fingerprints that versions no longer need to carry, because no owner holds an unnoticed copy of their operation.
#[derive(Clone, Copy, Debug, Default)]
pub struct Prunable<'a> {
    /// All owners have had every version that was written before this wall time, in milliseconds. 0: nothing is known of any.
    pub before_ms: u64,
    /// Single operations, as [`note_prunable`] has noted them.
    pub table: &'a [u8],
}

fn each(fingerprints: &[u8]) -> impl Iterator<Item = &[u8]> {
    fingerprints.as_chunks::<FINGERPRINT_BYTES>().0.iter().map(|one| one.as_slice())
}

fn holds(fingerprints: &[u8], one: &[u8]) -> bool {
    each(fingerprints).any(|other| other == one)
}

/// The table slot of a fingerprint. A collision evicts the other one, which is then carried longer than needed.
fn place_of(fingerprint: &[u8], table_bytes: usize) -> Option<std::ops::Range<usize>> {
    let places = (table_bytes / FINGERPRINT_BYTES) as u64;
    let number = u64::from_be_bytes(fingerprint.try_into().ok()?);
    let at = number.checked_rem(places)? as usize * FINGERPRINT_BYTES;
    Some(at..at + FINGERPRINT_BYTES)
}

impl Prunable<'_> {
    fn holds(&self, fingerprint: &[u8]) -> bool {
        place_of(fingerprint, self.table.len()).is_some_and(|at| &self.table[at] == fingerprint)
    }
}

impl<'a> Sibling<'a> {
    /// The fingerprint of its operation if a client named it, else empty.
    pub fn fingerprint(&self) -> &'a [u8] {
        let own = extensions::find(self.extensions, OWN);
        if own.len() == FINGERPRINT_BYTES { own } else { &[] }
    }

    /// The fingerprints that its writer had seen, newest first.
    pub fn seen(&self) -> &'a [u8] {
        extensions::find(self.extensions, SEEN)
    }
}

/// The fingerprint of an operation that a client named; `context`: the clock that it gave.
pub(crate) fn fingerprint(write: &NewSibling<'_>, context: &[u8]) -> [u8; FINGERPRINT_BYTES] {
    let mut head = SmallVec::<u8, 256>::new();
    for part in [write.operation, write.attributes, context] {
        head.extend_from_slice_copy(&(part.len() as u64).to_le_bytes());
        head.extend_from_slice_copy(part);
    }
    // The expiry is left out: each attempt computes another from its time to live. Stored fingerprints have zeros here.
    head.extend_from_slice_copy(&[0; 8]);
    fingerprint_of(&head, write.value)
}

/// A sibling's extensions for these fingerprints, either of which may be empty.
pub(crate) fn encode(own: &[u8], seen: &[u8]) -> Fingerprints {
    let mut bytes = Fingerprints::new();
    bytes.resize(own.len() + seen.len() + 8, 0);
    let mut writer = Writer::new(&mut bytes);
    for (kind, fingerprints) in [(OWN, own), (SEEN, seen)] {
        if !fingerprints.is_empty() {
            writer.varint(kind);
            writer.sized(fingerprints);
        }
    }
    let length = writer.finish().unwrap_or(0);
    bytes.truncate(length);
    bytes
}

/// Collects the seen fingerprints of a new version, newest first: those of `versions`, then in turn those in each list
/// of `before`.
pub(crate) fn gather(
    versions: &[&[u8]],
    before: &[&[u8]],
    prunable: &Prunable<'_>,
    most: usize,
) -> Fingerprints {
    let several = |lists: &[&[u8]]| lists.iter().filter(|list| !list.is_empty()).count() > 1;
    // A plain chain of versions, the usual case, has no duplicates.
    let may_repeat = several(versions) || several(before);
    let mut gathered = Fingerprints::new();
    let mut add = |one: &[u8]| {
        if gathered.len() < most * FINGERPRINT_BYTES && !(may_repeat && holds(&gathered, one)) {
            gathered.extend_from_slice_copy(one);
        }
    };
    versions.iter().filter(|own| !own.is_empty()).for_each(|own| add(own));
    let longest = before.iter().map(|seen| seen.len()).max().unwrap_or(0);
    for at in (0..longest).step_by(FINGERPRINT_BYTES) {
        let next = before.iter().filter_map(|seen| seen.get(at..at + FINGERPRINT_BYTES));
        next.filter(|one| !prunable.holds(one)).for_each(&mut add);
    }
    gathered
}

/// Adds those that are not there yet, as long as there are fewer than `most`.
pub(crate) fn add(fingerprints: &mut Fingerprints, more: &[u8], most: usize) {
    for one in each(more) {
        if fingerprints.len() < most * FINGERPRINT_BYTES && !holds(fingerprints, one) {
            fingerprints.extend_from_slice_copy(one);
        }
    }
}

/// Whether the writer of one of the siblings had seen a copy of this operation.
pub(crate) fn was_seen(fingerprint: &[u8], siblings: &[Sibling<'_>]) -> bool {
    !fingerprint.is_empty() && siblings.iter().any(|sibling| holds(sibling.seen(), fingerprint))
}

/// Removes copies of operations that the writers of `witnesses` had seen. A replaced witness still counts, because its
/// successor had seen it.
pub(crate) fn take_copies<'w>(
    siblings: &mut SmallVec<&Sibling<'_>, 4>,
    witnesses: impl Iterator<Item = &'w [u8]>,
) {
    if siblings.iter().all(|sibling| sibling.extensions.is_empty()) {
        return;
    }
    let mut seen: Vec<&[u8]> = witnesses.flat_map(each).collect();
    if seen.is_empty() {
        return;
    }
    seen.sort_unstable();
    siblings.retain(|sibling| seen.binary_search_by(|seen| (*seen).cmp(sibling.fingerprint())).is_err());
}

/// Records the siblings' seen fingerprints as prunable. Call it when all owners have the object.
pub fn note_prunable(siblings: &[Sibling<'_>], table: &mut [u8]) {
    for fingerprint in siblings.iter().flat_map(|sibling| each(sibling.seen())) {
        if let Some(at) = place_of(fingerprint, table.len()) {
            table[at].copy_from_slice(fingerprint);
        }
    }
}
