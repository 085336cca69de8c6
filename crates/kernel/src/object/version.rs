//! Decides which versions are duplicates to readers. All code that shows, counts or covers versions uses this rule.
//!
//! Proxies and HTTP libraries may repeat a PUT whose answer was lost (RFC 9110, section 9.2.2). Each attempt gets its
//! own dot, often from another coordinator. So two versions with:
//!
//! ```text
//!   the same operation                          one write, whatever each of them holds
//!   the same value and attributes               one version, unless clients gave them different names
//! ```
//!
//! Two clients that each count from 1 to 2 make distinct writes, and say so by naming them ("operation"). An unnamed
//! version adds nothing to an equal one, which *stands for* it. Each attempt computes its own expiry time, so the later
//! one stands for the earlier. A version that expires never equals one that does not.
//!
//! Merging ignores this rule, or it would not be associative. Only a coordinator applies it, when it mints a dot: the
//! new version can replace those that it stands for, because a replica that learns the new dot also learns the value.

use super::{NewSibling, Object, Sibling};
use crate::clock::Dot;
use crate::fault::Fault;
use std::cmp::Ordering;

/// The fields of a live version that decide whether it is a duplicate.
#[derive(Clone, Copy, Debug)]
pub struct Version<'a> {
    dot: Dot<'a>,
    wall_ms: u64,
    operation: &'a [u8],
    is_named: bool,
    expiry_ms: Option<u64>,
    attributes: &'a [u8],
    value: &'a [u8],
}

/// Whether readers see a stored version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// Never shown: another attempt of its operation is stored.
    Retry = 0,
    /// Shown only to readers that ask for all versions: an equal one stands for it.
    Repeat = 1,
    /// Always shown.
    Shown = 2,
}

/// Clients' names are visible ASCII. The ids that nodes generate for forwarded writes are not.
pub(crate) fn is_name(operation: &[u8]) -> bool {
    !operation.is_empty() && operation.iter().all(u8::is_ascii_graphic)
}

impl<'a> From<&Sibling<'a>> for Version<'a> {
    fn from(sibling: &Sibling<'a>) -> Self {
        let Sibling { dot, wall_ms, operation, expiry_ms, attributes, value, .. } = *sibling;
        let is_named = sibling.operation_is_clients && is_name(operation);
        Version { dot, wall_ms, operation, is_named, expiry_ms, attributes, value }
    }
}

impl<'a> From<&NewSibling<'a>> for Version<'a> {
    fn from(sibling: &NewSibling<'a>) -> Self {
        let NewSibling { dot, wall_ms, operation, expiry_ms, attributes, value, .. } = *sibling;
        let is_named = sibling.operation_is_clients && is_name(operation);
        Version { dot, wall_ms, operation, is_named, expiry_ms, attributes, value }
    }
}

impl Version<'_> {
    /// Bytes of the value.
    pub fn value_bytes(&self) -> u64 {
        self.value.len() as u64
    }

    /// An order in which versions of equal content lie side by side. Lengths first: most contents differ there.
    fn by_content(&self, other: &Self) -> Ordering {
        let rest = |version: &Self| (version.attributes.len(), version.expiry_ms.is_some());
        let lengths = (self.value.len(), rest(self)).cmp(&(other.value.len(), rest(other)));
        lengths.then_with(|| (self.value, self.attributes).cmp(&(other.value, other.attributes)))
    }

    /// Whether this version makes `other` redundant.
    pub fn stands_for(&self, other: &Version<'_>) -> bool {
        !other.is_named && self.expiry_ms >= other.expiry_ms && self.by_content(other) == Ordering::Equal
    }

    /// Whether both are attempts of one operation.
    fn is_retry(&self, other: &Version<'_>) -> bool {
        !self.operation.is_empty() && self.operation == other.operation
    }

    /// Whether a client that has seen this version has in effect seen `other`.
    pub fn includes(&self, other: &Version<'_>) -> bool {
        self.is_retry(other) || self.stands_for(other)
    }
}

/// The visibility of each version of a key; it does not depend on their order. Of one operation's attempts the smallest
/// dot is shown. Of equal versions all named ones are shown, or else the one that expires last, or was written last.
pub fn visibilities(versions: &[Version<'_>]) -> Vec<Visibility> {
    let mut visibilities = vec![Visibility::Shown; versions.len()];
    if versions.len() < 2 {
        return visibilities;
    }
    let mut order: Vec<usize> = (0..versions.len()).collect();
    order.sort_unstable_by_key(|&at| (versions[at].operation, versions[at].dot));
    for pair in order.windows(2) {
        if versions[pair[0]].is_retry(&versions[pair[1]]) {
            visibilities[pair[1]] = Visibility::Retry;
        }
    }
    order.retain(|&at| visibilities[at] == Visibility::Shown);
    order.sort_unstable_by(|&a, &b| {
        let (a, b) = (&versions[a], &versions[b]);
        let latest = (b.expiry_ms, b.is_named, b.wall_ms).cmp(&(a.expiry_ms, a.is_named, a.wall_ms));
        a.by_content(b).then(latest).then_with(|| a.dot.cmp(&b.dot))
    });
    for equal in order.chunk_by(|&a, &b| versions[a].by_content(&versions[b]) == Ordering::Equal) {
        for &at in equal[1..].iter().filter(|&&at| !versions[at].is_named) {
            visibilities[at] = Visibility::Repeat;
        }
    }
    visibilities
}

/// Writes one byte of visibility for each sibling into `out`, and returns their count. Values and tombstones are judged
/// separately.
pub fn sibling_visibilities(object: &[u8], out: &mut [u8]) -> Result<usize, Fault> {
    let Object { siblings, .. } = Object::decode(object)?;
    let out = out.get_mut(..siblings.len()).ok_or(Fault::OutTooSmall)?;
    for tombstones in [false, true] {
        let of_kind = || siblings.iter().enumerate().filter(|(_, sibling)| sibling.tombstone == tombstones);
        let versions: Vec<Version<'_>> = of_kind().map(|(_, sibling)| Version::from(sibling)).collect();
        for ((at, _), visibility) in of_kind().zip(visibilities(&versions)) {
            out[at] = visibility as u8;
        }
    }
    Ok(siblings.len())
}
