//! Which versions are one to readers. Everybody who shows, counts or covers versions asks here.
//!
//! Software on the way repeats a PUT whose answer it has lost, and nobody told it to (RFC 9110, section 9.2.2). Each attempt becomes a write with a dot of
//! its own, and often through another coordinator. So of two versions:
//!
//! ```text
//!   the same operation                          one write, whatever each of them holds
//!   the same value and attributes               one version, unless clients gave them different names
//! ```
//!
//! Two who each counted from 1 to 2 are two, and give their writes a name ("operation") to say so. One without a name has nothing to say that an equal one
//! does not say as well: that one *stands for* it. Each attempt works out an end of its own, so the later end stands for the earlier one.
//! A version with an end and one without are never equal.
//!
//! Merging knows nothing of this, or it would not be associative. Only a coordinator uses it, at the instant at which it mints
//! a dot: a new version can take the place of those that it stands for, because whoever has heard of the new dot has heard of the value.

use super::{NewSibling, Object, Sibling};
use crate::clock::Dot;
use crate::fault::Fault;
use std::cmp::Ordering;

/// A live version, as far as it decides which others it is one with.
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

/// What readers see of a version that is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Nothing, ever: another one of its operation is there.
    Again = 0,
    /// Another one that stands for it, unless they ask for all.
    Repeat = 1,
    /// The version itself.
    Shown = 2,
}

/// Clients' names are visible ASCII. Nodes name what they pass on as well, and what they make up is not.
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

    /// Whether it says all that `other` does: whoever knows this one lacks nothing without that one.
    pub fn stands_for(&self, other: &Version<'_>) -> bool {
        !other.is_named && self.expiry_ms >= other.expiry_ms && self.by_content(other) == Ordering::Equal
    }

    /// Whether both are attempts of one operation.
    fn is_again(&self, other: &Version<'_>) -> bool {
        !self.operation.is_empty() && self.operation == other.operation
    }

    /// Whether whoever goes on from this one goes on from `other`.
    pub fn includes(&self, other: &Version<'_>) -> bool {
        self.is_again(other) || self.stands_for(other)
    }
}

/// How each of the versions of a key stands, in their order. The same for the same versions, in whatever order they come: of an operation the smallest dot is
/// shown; of equal versions all that clients named, or else the one that ends last, or was written last.
pub fn standings(versions: &[Version<'_>]) -> Vec<Standing> {
    let mut standings = vec![Standing::Shown; versions.len()];
    if versions.len() < 2 {
        return standings;
    }
    let mut order: Vec<usize> = (0..versions.len()).collect();
    order.sort_unstable_by_key(|&at| (versions[at].operation, versions[at].dot));
    for pair in order.windows(2) {
        if versions[pair[0]].is_again(&versions[pair[1]]) {
            standings[pair[1]] = Standing::Again;
        }
    }
    order.retain(|&at| standings[at] == Standing::Shown);
    order.sort_unstable_by(|&a, &b| {
        let (a, b) = (&versions[a], &versions[b]);
        let latest = (b.expiry_ms, b.is_named, b.wall_ms).cmp(&(a.expiry_ms, a.is_named, a.wall_ms));
        a.by_content(b).then(latest).then_with(|| a.dot.cmp(&b.dot))
    });
    for equal in order.chunk_by(|&a, &b| versions[a].by_content(&versions[b]) == Ordering::Equal) {
        for &at in equal[1..].iter().filter(|&&at| !versions[at].is_named) {
            standings[at] = Standing::Repeat;
        }
    }
    standings
}

/// How each sibling of an object stands, into `out`: a byte for each, in their order. Live ones stand beside live ones, tombstones beside tombstones. How many there are.
pub fn sibling_standings(object: &[u8], out: &mut [u8]) -> Result<usize, Fault> {
    let Object { siblings, .. } = Object::decode(object)?;
    let out = out.get_mut(..siblings.len()).ok_or(Fault::OutTooSmall)?;
    for tombstones in [false, true] {
        let of_kind = || siblings.iter().enumerate().filter(|(_, sibling)| sibling.tombstone == tombstones);
        let versions: Vec<Version<'_>> = of_kind().map(|(_, sibling)| Version::from(sibling)).collect();
        for ((at, _), standing) in of_kind().zip(standings(&versions)) {
            out[at] = standing as u8;
        }
    }
    Ok(siblings.len())
}
