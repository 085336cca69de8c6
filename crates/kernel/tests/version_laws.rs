//! The laws of what is one version to readers, over versions by chance of which many are alike.
//!
//! ```text
//!   shown(v in any order) = shown(v)                      it is a matter of the set alone
//!   v is shown, or its operation or value is              nothing is hidden that readers do not see otherwise
//!   no two shown are equal, unless clients named both     nothing is shown twice
//!   shown(shown(v)) = shown(v)
//! ```

mod common;

use common::{ACTORS, Chance, encoded};
use proptest::prelude::*;
use rotunda_kernel::Fault;
use rotunda_kernel::clock::Dot;
use rotunda_kernel::object::version::{Version, Visibility, visibilities};
use rotunda_kernel::object::{NewSibling, Object};
use rotunda_kernel::row::{Limits, MERGE_EXTRA_BYTES, Row, WRITE_EXTRA_BYTES, Write, apply_write, merge_row};
use std::collections::BTreeSet;

const BLIND: &[u8] = &[];

#[derive(Clone, Debug)]
struct Wrote {
    counter: u64,
    wall_ms: u64,
    operation: &'static [u8],
    attributes: &'static [u8],
    value: &'static [u8],
}

fn wrote() -> impl Strategy<Value = Wrote> {
    let operation = prop::sample::select(vec![&b""[..], b"", b"", b"one", b"two", b"\0made up", b"\0also"]);
    let attributes = prop::sample::select(vec![&b"text"[..], b"text", b"json"]);
    let value = prop::sample::select(vec![&b""[..], b"x", b"y", b"xx"]);
    (1..=9u64, 0..3u64, operation, attributes, value).prop_map(
        |(counter, wall_ms, operation, attributes, value)| Wrote {
            counter,
            wall_ms,
            operation,
            attributes,
            value,
        },
    )
}

fn sibling(at: usize, wrote: &Wrote) -> NewSibling<'static> {
    NewSibling {
        dot: Dot { actor: &ACTORS[at % ACTORS.len()], counter: wrote.counter + 10 * at as u64 },
        tombstone: false,
        operation_is_clients: !wrote.operation.is_empty(),
        wall_ms: wrote.wall_ms,
        operation: wrote.operation,
        expiry_ms: None,
        attributes: wrote.attributes,
        extensions: &[],
        value: wrote.value,
    }
}

fn shown<'a>(siblings: &[NewSibling<'a>]) -> Vec<NewSibling<'a>> {
    let versions: Vec<Version<'_>> = siblings.iter().map(Version::from).collect();
    let visibilities = visibilities(&versions);
    siblings.iter().zip(visibilities).filter(|(_, s)| *s == Visibility::Shown).map(|(s, _)| *s).collect()
}

fn dots<'a>(siblings: &[NewSibling<'a>]) -> BTreeSet<Dot<'a>> {
    siblings.iter().map(|sibling| sibling.dot).collect()
}

fn is_named(sibling: &NewSibling<'_>) -> bool {
    sibling.operation.first().is_some_and(|&byte| byte != 0)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn what_is_shown(all in prop::collection::vec(wrote(), 0..9), seed in any::<u64>()) {
        let mut siblings: Vec<_> = all.iter().enumerate().map(|(at, wrote)| sibling(at, wrote)).collect();
        let seen = shown(&siblings);
        prop_assert_eq!(dots(&shown(&seen)), dots(&seen));
        for sibling in &siblings {
            // Of an operation the first one speaks for all.
            let is_retry = |other: &&NewSibling<'_>| !sibling.operation.is_empty() && other.operation == sibling.operation;
            let first = siblings.iter().filter(is_retry).min_by_key(|other| other.dot).unwrap_or(sibling);
            let includes = |other: &NewSibling<'_>| Version::from(other).includes(&Version::from(first));
            prop_assert!(seen.iter().any(|other| other.dot == first.dot || includes(other)));
        }
        for (at, one) in seen.iter().enumerate() {
            for other in &seen[at + 1..] {
                prop_assert!(one.operation.is_empty() || one.operation != other.operation);
                let is_equal = one.value == other.value && one.attributes == other.attributes;
                prop_assert!(!is_equal || (is_named(one) && is_named(other)));
            }
        }
        let mut chance = Chance(seed);
        for last in (1..siblings.len()).rev() {
            siblings.swap(last, chance.below(last + 1));
        }
        prop_assert_eq!(dots(&shown(&siblings)), dots(&seen));
    }
}

const GENEROUS: Limits = Limits { max_siblings: 1_000, max_bytes: 1_000_000 };

fn put<'a>(value: &'a [u8], operation: &'a [u8]) -> Write<'a> {
    Write {
        tombstone: false,
        incomplete: false,
        operation_is_clients: !operation.is_empty(),
        wall_ms: 5,
        expiry_ms: None,
        operation,
        attributes: b"text/plain",
        value,
        prunable: None,
    }
}

fn written(
    row: &[u8],
    actor: usize,
    context: &[u8],
    write: &Write<'_>,
    limits: &Limits,
) -> Result<Vec<u8>, Fault> {
    let mut out = vec![0; row.len() + context.len() + 200 + WRITE_EXTRA_BYTES];
    let length = apply_write(row, &ACTORS[actor], context, write, limits, &mut out)?;
    out.truncate(length);
    Ok(out)
}

fn merged(row: &[u8], other: &[u8]) -> Vec<u8> {
    let object = Row::decode(other).expect("a row").object;
    let mut out = vec![0; row.len() + object.len() + MERGE_EXTRA_BYTES];
    let length = merge_row(row, object, false, &mut out).expect("sound");
    out.truncate(length);
    if length == 0 { row.to_vec() } else { out }
}

fn object(row: &[u8]) -> Object<'_> {
    Object::decode(Row::decode(row).expect("a row").object).expect("an object")
}

fn context(row: &[u8]) -> Vec<u8> {
    object(row).clock_bytes.to_vec()
}

/// The values that a row holds, and those that readers are shown.
fn values(row: &[u8]) -> (Vec<&[u8]>, Vec<&[u8]>) {
    let object = object(row);
    let versions: Vec<Version<'_>> = object.live().map(Version::from).collect();
    let all: Vec<&[u8]> = object.live().map(|sibling| sibling.value).collect();
    let visibilities = visibilities(&versions);
    let shown =
        all.iter().zip(visibilities).filter(|(_, s)| *s == Visibility::Shown).map(|(value, _)| *value);
    (all.clone(), shown.collect())
}

/// A row that has seen one put, through each of the actors, each of them blind and without a name.
fn everywhere(value: &[u8], actors: usize) -> Vec<u8> {
    let one = |actor| written(&[], actor, BLIND, &put(value, b""), &GENEROUS).expect("written");
    (1..actors).fold(one(0), |row, actor| merged(&row, &one(actor)))
}

#[test]
fn a_blind_put_takes_the_place_of_all_that_it_stands_for() {
    let row = everywhere(b"x", 3);
    assert_eq!(values(&row), (vec![&b"x"[..]; 3], vec![&b"x"[..]]));
    let again = written(&row, 3, BLIND, &put(b"x", b""), &GENEROUS).expect("written");
    assert_eq!(values(&again).0, [b"x"]);
    assert!(object(&again).clock.covers(&object(&row).clock), "whoever hears of it lets go of the others");
    let named = written(&row, 3, BLIND, &put(b"x", b"one"), &GENEROUS).expect("written");
    assert_eq!(values(&named).0, [b"x"]);
    let other = written(&named, 3, BLIND, &put(b"x", b"two"), &GENEROUS).expect("written");
    assert_eq!(values(&other), (vec![&b"x"[..]; 2], vec![&b"x"[..]; 2]), "two who each counted to x");
    let unnamed = written(&other, 3, BLIND, &put(b"x", b""), &GENEROUS).expect("written");
    assert_eq!(values(&unnamed), (vec![&b"x"[..]; 3], vec![&b"x"[..]; 2]), "a name stays");
}

#[test]
fn type_meta_and_expiry_count() {
    let row = everywhere(b"x", 1);
    let json = Write { attributes: b"application/json", ..put(b"x", b"") };
    let short = Write { expiry_ms: Some(9), ..put(b"x", b"") };
    let both = written(&row, 0, BLIND, &json, &GENEROUS).expect("written");
    let all = written(&both, 0, BLIND, &short, &GENEROUS).expect("written");
    assert_eq!(values(&all).1.len(), 3);
}

#[test]
fn a_hundred_repeats_leave_capacity() {
    let tight = Limits { max_siblings: 2, max_bytes: 10 };
    let mut row = written(&[], 0, BLIND, &put(b"other", b""), &tight).expect("written");
    for attempt in 0..100 {
        row = written(&row, attempt % 4, BLIND, &put(b"x", b""), &tight).expect("it takes its own place");
    }
    assert_eq!(values(&row).0.len(), 2);
    assert_eq!(written(&row, 0, BLIND, &put(b"y", b""), &tight), Err(Fault::TooManySiblings));
}

/// Repeats of a put with a context are kept beside it, and go where there is no space: what readers are shown is what counts.
#[test]
fn the_limit_counts_what_readers_are_shown() {
    let tight = Limits { max_siblings: 3, max_bytes: 100 };
    let first = everywhere(b"old", 1);
    let seen = context(&first);
    let mut row = first;
    for held in [1, 2, 3, 1, 2] {
        row = written(&row, 0, &seen, &put(b"x", b""), &tight).expect("one version to readers");
        assert_eq!(values(&row), (vec![&b"x"[..]; held], vec![&b"x"[..]]));
    }
    row = written(&row, 0, BLIND, &put(b"y", b""), &tight).expect("the second");
    assert_eq!(values(&row).0.len(), 3);
    row = written(&row, 0, BLIND, &put(b"z", b""), &tight).expect("the third");
    assert_eq!(values(&row), (vec![&b"x"[..], b"y", b"z"], vec![&b"x"[..], b"y", b"z"]));
    assert_eq!(written(&row, 0, BLIND, &put(b"a", b""), &tight), Err(Fault::TooManySiblings));
}

/// Its writer goes on from the answer: the first attempt is not left beside what it writes next.
#[test]
fn the_answer_to_a_repeat_covers_the_first_attempt() {
    let first = everywhere(b"old", 1);
    let seen = context(&first);
    let once = written(&first, 0, &seen, &put(b"x", b""), &GENEROUS).expect("written");
    let somebody = written(&once, 0, BLIND, &put(b"theirs", b""), &GENEROUS).expect("written");
    let twice = written(&somebody, 1, &seen, &put(b"x", b""), &GENEROUS).expect("written");
    let bytes = Row::decode(&twice).expect("a row").object;
    let dot = Dot { actor: &ACTORS[1], counter: 1 };
    let answer = encoded(|out| rotunda_kernel::object::context::written_context(bytes, dot, out));
    let next = written(&twice, 0, &answer, &put(b"next", b""), &GENEROUS).expect("written");
    assert_eq!(values(&next).0, [&b"theirs"[..], b"next"]);
}
