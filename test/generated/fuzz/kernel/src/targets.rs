//! The fuzz targets, by name. For a function of two inputs, the first two bytes say where the second begins.

use rotunda_kernel::clock::Clock;
use rotunda_kernel::merkle::{Shape, Tree};
use rotunda_kernel::object::attempts::Prunable;
use rotunda_kernel::object::{Object, compare, context, merge, metadata, prune, unused_entries, version};
use rotunda_kernel::placement::{changes, replay};
use rotunda_kernel::row::{Limits, Row, Write, apply_write, check_row, merge_row, prune_row, seal_row};
use rotunda_kernel::token;

pub fn named(name: &str) -> Option<fn(&[u8])> {
    Some(match name {
        "core-clocks" => clocks,
        "core-objects" => objects,
        "core-pairs" => pairs,
        "core-rows" => rows,
        "core-changes" => membership,
        "core-trees" => trees,
        "core-tokens" => tokens,
        _ => return None,
    })
}

fn halves(bytes: &[u8]) -> (&[u8], &[u8]) {
    let Some((head, rest)) = bytes.split_first_chunk::<2>() else { return (bytes, &[]) };
    rest.split_at(usize::from(u16::from_le_bytes(*head)).min(rest.len()))
}

fn clocks(bytes: &[u8]) {
    let Ok(clock) = Clock::decode_context(bytes) else { return };
    if bytes.is_empty() {
        return;
    }
    let mut out = vec![0; bytes.len()];
    assert_eq!(clock.encode_context(&mut out), Ok(bytes.len()));
    assert_eq!(out, bytes, "a clock has one spelling");
    assert!(clock.covers(&clock) && clock.union(&clock) == clock);
}

fn objects(bytes: &[u8]) {
    let mut out = vec![0; 2 * bytes.len()];
    let Ok(object) = Object::decode(bytes) else {
        assert!(merge::merge(bytes, bytes, &mut out).is_err());
        return;
    };
    assert_eq!(merge::merge(bytes, bytes, &mut out), Ok(bytes.len()));
    assert_eq!(out[..bytes.len()], *bytes, "an object has one spelling, and is its own merge");
    let length = metadata(bytes, &mut out).expect("an object has space for its metadata");
    assert_eq!(compare::compare_metadata(bytes, &out[..length]), Ok(compare::Relation::Equal));
    let length = context::read_context(bytes, &mut out).expect("an object has space for its context");
    assert_eq!(context::covers_context(bytes, &out[..length]), Ok(true));
    assert_eq!(context::live_covered(bytes, &out[..length]), Ok(object.live().count()));
    let length = prune(bytes, &mut out).expect("an object has space for what is left of it");
    assert_eq!(unused_entries(&out[..length]), Ok(0));
    version::sibling_visibilities(bytes, &mut out).expect("a byte for each sibling");
    compare::version_digest(bytes).expect("an object");
}

fn pairs(bytes: &[u8]) {
    let (one, other) = halves(bytes);
    let _ = context::covers_context(one, other);
    let _ = context::live_covered(one, other);
    let _ = compare::compare_metadata(one, other);
    let (mut there, mut back) = (vec![0; bytes.len()], vec![0; bytes.len()]);
    let Ok(length) = merge::merge(one, other, &mut there) else { return };
    assert!(Object::decode(&there[..length]).is_ok(), "what is merged is an object");
    assert_eq!(merge::merge(other, one, &mut back), Ok(length));
    assert_eq!(there, back, "either way it is the same");
    assert_eq!(merge::merge(&there[..length], one, &mut back), Ok(length));
    assert_eq!(there[..length], back[..length], "and nothing new is learnt a second time");
}

/// A row, and the context of a write to it.
fn rows(bytes: &[u8]) {
    let (row, seen) = halves(bytes);
    let mut out = vec![0; bytes.len() + 1024];
    if let Ok(Row { object, .. }) = Row::decode(row) {
        let _ = merge_row(row, object, false, &mut out);
        let _ = prune_row(row, &mut out);
    }
    let mut sealed = row.to_vec();
    if seal_row(b"key", &mut sealed, 7).is_ok() && check_row(b"key", &sealed).is_ok() {
        assert!(check_row(b"kez", &sealed).is_err());
    }
    let write = Write {
        tombstone: false,
        incomplete: false,
        operation_is_clients: true,
        wall_ms: 1,
        expiry_ms: None,
        operation: b"operation",
        attributes: b"",
        value: b"value",
        prunable: Some(Prunable::default()),
    };
    let limits = Limits { max_siblings: 128, max_bytes: 1 << 20 };
    let Ok(length) = apply_write(row, &[7; 14], seen, &write, &limits, &mut out) else { return };
    assert!(length <= bytes.len() + 352 + 14, "it fits its bound");
    let written = Row::decode(&out[..length]).expect("a row");
    assert!(Object::decode(written.object).is_ok(), "what is written is an object");
}

fn membership(bytes: &[u8]) {
    let Ok(all) = changes::decode(bytes) else { return };
    let written = changes::encode(&all);
    assert_eq!(changes::decode(&written).as_ref(), Ok(&all));
    // Small clusters: what a history costs is another question.
    let is_small =
        |one: &changes::Change| !matches!(one.act, changes::Act::Split { partitions } if partitions > 64);
    if all.len() > 8 || !all.iter().all(is_small) {
        return;
    }
    if let Ok(placement) = replay(8, 3, &all) {
        assert_eq!(placement.table.len(), placement.partitions * placement.copies);
        assert!(placement.table.iter().all(|&owner| usize::from(owner) < placement.members.len()));
    }
}

fn trees(bytes: &[u8]) {
    let shape = Shape { partition: 1, partition_bits: 2, segment_bits: 6, fan_bits: 3 };
    let mut tree = Tree::new(shape).expect("a sound shape");
    let first = usize::from(bytes.first().copied().unwrap_or(0) & 31);
    let packed = bytes.get(1..).unwrap_or_default();
    if tree.unpack(first, packed).is_err() {
        assert_eq!(tree.held(), Tree::new(shape).expect("a sound shape").held(), "nothing was taken");
        return;
    }
    let mut out = vec![0; 8192];
    let length = tree.pack(0, 64, &mut out).expect("space for 64 leaves");
    let mut again = Tree::new(shape).expect("a sound shape");
    again.unpack(0, &out[..length]).expect("what was packed");
    assert_eq!(again.differing_segments(&tree), Ok(vec![]));
    assert_eq!(again.held(), tree.held());
}

fn tokens(bytes: &[u8]) {
    let keys = [3; 2 * token::TOKEN_KEY_BYTES];
    let (bound, text) = halves(bytes);
    let mut buffer = [bound, text].concat();
    token::open(&keys, &mut buffer, bound.len(), text.len());
    let end = bytes.len() + 5;
    let mut buffer = vec![1; 3 * end + 64];
    buffer[..bytes.len()].copy_from_slice(bytes);
    let start = bound.len().min(end - 5);
    let length = token::seal(&keys, &mut buffer, start, end).expect("it fits");
    let sealed = buffer[start..end].to_vec();
    let text_at = end + 16;
    buffer.copy_within(text_at..text_at + length, start);
    assert_eq!(token::open(&keys, &mut buffer, start, length), Some(end));
    assert_eq!(buffer[start..end], sealed);
}
