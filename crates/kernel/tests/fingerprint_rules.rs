//! What versions carry of the operations that their writers had seen, and what they may leave out.

mod common;

use common::{ACTORS, Chance, encoded};
use rotunda_kernel::clock::{Actor, Dot};
use rotunda_kernel::object::attempts::{FINGERPRINT_BYTES, MAX_SEEN, Prunable, note_prunable};
use rotunda_kernel::object::context::{Context, MAX_NAMED, read_context, written_context};
use rotunda_kernel::object::{Object, merge};
use rotunda_kernel::row::{Limits, Row, WRITE_EXTRA_BYTES, Write, apply_write};

const LIMITS: Limits = Limits { max_siblings: 8, max_bytes: 1000 };
const NOTHING: Prunable<'_> = Prunable { before_ms: 0, table: &[] };

fn object(row: &[u8]) -> Object<'_> {
    Object::decode(Row::decode(row).expect("a row").object).expect("an object")
}

fn read(row: &[u8]) -> Vec<u8> {
    encoded(|out| read_context(Row::decode(row).expect("a row").object, out))
}

fn seen(row: &[u8]) -> usize {
    object(row).siblings.iter().map(|sibling| sibling.seen().len() / FINGERPRINT_BYTES).sum()
}

/// The `number`th of a chain of writes, at as many milliseconds.
fn named(row: &[u8], actor: &Actor, context: &[u8], number: u64, prunable: Prunable<'_>) -> Vec<u8> {
    let name = format!("w{number}");
    let write = Write {
        tombstone: false,
        incomplete: false,
        operation_is_clients: true,
        wall_ms: number,
        expiry_ms: None,
        operation: name.as_bytes(),
        attributes: b"text/plain",
        value: name.as_bytes(),
        prunable: Some(prunable),
    };
    // Just the bound that callers allocate by.
    let parts = row.len() + context.len() + 2 * name.len() + write.attributes.len();
    let mut out = vec![0; parts + WRITE_EXTRA_BYTES];
    let length = apply_write(row, actor, context, &write, &LIMITS, &mut out).expect("the bound is enough");
    out.truncate(length);
    out
}

fn chain(length: u64, prunable: Prunable<'_>) -> Vec<u8> {
    (1..=length).fold(Vec::new(), |row, number| {
        let context = if row.is_empty() { Vec::new() } else { read(&row) };
        named(&row, &ACTORS[number as usize % 4], &context, number, prunable)
    })
}

#[test]
fn versions_and_contexts_carry_so_much_and_no_more() {
    assert_eq!(seen(&chain(1, NOTHING)), 0);
    assert_eq!(seen(&chain(40, NOTHING)), 39);
    let long = chain(300, NOTHING);
    assert_eq!(seen(&long), MAX_SEEN);
    let context = read(&long);
    assert_eq!(
        Context::split(&context).expect("a context").fingerprints.len(),
        MAX_NAMED * FINGERPRINT_BYTES
    );
    // A replica that never held these versions gets their fingerprints from the context.
    let elsewhere = named(&[], &ACTORS[0], &context, 301, NOTHING);
    assert_eq!(seen(&elsewhere), MAX_NAMED);
}

/// The answer to a write lists the fingerprints of versions that others replaced. Otherwise a copy elsewhere would go
/// unrecognised.
#[test]
fn contexts_name_what_they_cover_although_its_successor_was_not_seen() {
    let first = named(&[], &ACTORS[0], &[], 1, NOTHING);
    let replaced = named(&first, &ACTORS[0], &read(&first), 2, NOTHING);
    let beside = named(&replaced, &ACTORS[0], &[], 3, NOTHING);
    let own = Dot { actor: &ACTORS[0], counter: 3 };
    let answer = encoded(|out| written_context(Row::decode(&beside).expect("a row").object, own, out));
    assert_eq!(Context::split(&answer).expect("a context").fingerprints.len(), 2 * FINGERPRINT_BYTES);

    let copy = named(&[], &ACTORS[1], &[], 1, NOTHING);
    let after = named(&copy, &ACTORS[1], &answer, 4, NOTHING);
    assert_eq!(object(&after).siblings.len(), 1, "the copy of the first has gone");
}

/// A context holds 24 fingerprints. Versions that others replaced must not crowd out the client's own.
#[test]
fn the_writes_of_a_client_are_named_first() {
    let own = chain(20, NOTHING);
    let others = (101..=130).fold(Vec::new(), |row: Vec<u8>, number| {
        let context = if row.is_empty() { Vec::new() } else { read(&row) };
        named(&row, &[9; 14], &context, number, NOTHING)
    });
    let object_of = |row| Row::decode(row).expect("a row").object;
    let both = encoded(|out| merge::merge(object_of(&own), object_of(&others), out));
    let answer = encoded(|out| written_context(&both, object(&own).siblings[0].dot, out));
    let names = Context::split(&answer).expect("a context").fingerprints;
    let alone = read(&own);
    assert_eq!(names.len(), MAX_NAMED * FINGERPRINT_BYTES);
    assert!(names.starts_with(Context::split(&alone).expect("a context").fingerprints));
}

#[test]
fn what_all_owners_have_had_for_long_is_left_out() {
    let row = chain(40, NOTHING);
    let before = |before_ms| Prunable { before_ms, table: &[] };
    let next = |prunable| seen(&named(&row, &ACTORS[0], &read(&row), 41, prunable));
    assert_eq!(next(before(40)), 40);
    assert_eq!(next(before(41)), 1, "the version before alone");
}

#[test]
fn what_is_noted_as_prunable_is_left_out() {
    let mut table = vec![0; 1024 * FINGERPRINT_BYTES];
    let mut row = chain(40, NOTHING);
    note_prunable(&object(&row).siblings, &mut table);
    for number in 41..=43 {
        row = named(&row, &ACTORS[0], &read(&row), number, Prunable { before_ms: 0, table: &table });
    }
    assert_eq!(seen(&row), 3, "only those since");
    assert_eq!(seen(&chain(9, Prunable { before_ms: 0, table: &[1, 2, 3] })), 8, "no table at all");
}

/// Each version has seen copies of earlier ones. Replicas converge in any merge order, and the latest version survives.
#[test]
fn whoever_meets_first_they_end_alike() {
    for seed in 0..500 {
        let mut chance = Chance(seed);
        let mut rows: Vec<Vec<u8>> = Vec::new();
        let mut contexts: Vec<Vec<u8>> = vec![Vec::new()];
        for number in 1..=8 {
            let context = contexts[chance.below(contexts.len())].clone();
            for _ in 0..=chance.below(2) {
                let mut actor = ACTORS[chance.below(4)];
                actor[0] = rows.len() as u8;
                rows.push(named(&[], &actor, &context, number, NOTHING));
            }
            contexts.push(read(rows.last().expect("one was made")));
        }
        let objects: Vec<Vec<u8>> =
            rows.iter().map(|row| Row::decode(row).expect("a row").object.to_vec()).collect();
        let mut replicas = objects.clone();
        for _ in 0..300 {
            let (to, from) = (chance.below(replicas.len()), chance.below(replicas.len()));
            replicas[to] = encoded(|out| merge::merge(&replicas[to], &replicas[from], out));
        }
        assert!(replicas.iter().all(|replica| *replica == replicas[0]), "seed {seed}");
        let left = Object::decode(&replicas[0]).expect("an object");
        let latest = left.siblings.iter().any(|sibling| sibling.wall_ms == 8);
        assert!(latest, "seed {seed}: nobody had seen the latest");
        let is_copy =
            |a: &[u8]| left.siblings.iter().any(|b| b.seen().as_chunks::<8>().0.iter().any(|seen| seen == a));
        assert!(!left.siblings.iter().any(|a| is_copy(a.fingerprint())), "seed {seed}");
    }
}
