//! What compaction saves, what it must keep, and what a crash in the middle of it leaves.

mod common;

use common::{Directory, Model, Operation, UNSYNCED, all, commit};
use proptest::prelude::*;
use rotunda_log::{Calls, Kind, Log, examine};
use std::{
    io,
    sync::atomic::{AtomicBool, Ordering},
};

fn open(directory: &Directory) -> std::sync::Arc<Log> {
    Log::open_with(directory.path(), UNSYNCED, 4096).unwrap()
}

fn compact(log: &Log) {
    while log.compact().unwrap() {}
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn a_crash_at_any_step_loses_nothing_and_brings_nothing_back(
        operations in prop::collection::vec((0u8..30, prop::option::weighted(0.5, 0usize..300)), 50..300),
    ) {
        let directory = Directory::new();
        let log = open(&directory);
        let mut model = Model::new();
        for (at, (key, length)) in operations.into_iter().enumerate() {
            commit(&log, &mut model, vec![(vec![key], length.map(|length| vec![at as u8; length]))], false);
        }
        drop(log);
        let log = open(&directory);
        let before = directory.files();
        compact(&log);
        drop(log);
        let after = directory.files();
        // New files appear one by one, old ones go one by one.
        let new: Vec<_> = after.iter().filter(|(name, _)| !before.contains_key(*name)).collect();
        let old: Vec<_> = before.keys().filter(|name| !after.contains_key(*name)).collect();
        let mut files = before.clone();
        for (name, bytes) in new.iter().filter(|(name, _)| name.ends_with("keys")).chain(new.iter().filter(|(name, _)| name.ends_with("log"))) {
            if name.ends_with("log") {
                files.insert(format!("{name}-new"), bytes[..bytes.len() / 2].to_vec());
            }
            directory.fill(&files);
            prop_assert!(!examine(directory.path()).unwrap());
            prop_assert_eq!(&all(&open(&directory)), &model);
            files.insert((*name).clone(), (*bytes).clone());
        }
        for name in old {
            directory.fill(&files);
            prop_assert!(!examine(directory.path()).unwrap());
            let log = open(&directory);
            prop_assert_eq!(&all(&log), &model);
            compact(&log);
            prop_assert_eq!(&all(&log), &model);
            files.remove(name);
        }
    }
}

fn put(key: &[u8], length: usize) -> Operation {
    (key.to_vec(), Some(vec![7; length]))
}

fn bytes(directory: &Directory) -> usize {
    directory.files().values().map(Vec::len).sum()
}

#[test]
fn rows_that_were_replaced_or_deleted_cost_no_space() {
    let directory = Directory::new();
    let log = open(&directory);
    let mut model = Model::new();
    for round in 0..2000u32 {
        commit(&log, &mut model, vec![put(b"hot", 100), put(&round.to_le_bytes(), 50)], false);
        if round >= 10 {
            commit(&log, &mut model, vec![((round - 10).to_le_bytes().to_vec(), None)], false);
        }
        compact(&log);
        assert!(bytes(&directory) < 40_000, "{} bytes after {round} rounds", bytes(&directory));
    }
    common::check(&log, &model);
}

#[test]
fn what_is_never_touched_stays_and_so_do_deletions_of_it() {
    let directory = Directory::new();
    let log = open(&directory);
    let mut model = Model::new();
    for key in 0..60u8 {
        commit(&log, &mut model, vec![put(&[key], 100)], false);
    }
    // Too little of each old segment to compact it.
    for key in (0..60u8).step_by(12) {
        commit(&log, &mut model, vec![(vec![key], None)], false);
    }
    for _ in 0..200 {
        commit(&log, &mut model, vec![put(b"hot", 100)], false);
        compact(&log);
    }
    assert!(directory.files().keys().any(|name| name.starts_with("0000000001-0000000001-0000000000")));
    drop(log);
    let log = open(&directory);
    common::check(&log, &model);
}

#[test]
fn values_larger_than_a_step_are_copied() {
    let directory = Directory::new();
    let log = Log::open_with(directory.path(), UNSYNCED, 4 << 20).unwrap();
    let mut model = Model::new();
    for round in 0..12u8 {
        commit(&log, &mut model, vec![put(&[round % 5], 1_500_000), put(b"small", 10)], false);
    }
    compact(&log);
    assert!(bytes(&directory) < 12_000_000, "{} bytes", bytes(&directory));
    common::check(&log, &model);
}

#[test]
fn it_says_why_it_fails_until_it_does_not() {
    static HAS_SPACE: AtomicBool = AtomicBool::new(true);
    fn sync_names(_: &std::path::Path) -> io::Result<()> {
        if HAS_SPACE.load(Ordering::Relaxed) { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
    }
    let directory = Directory::new();
    let log = Log::open_with(directory.path(), Calls { sync_names, ..UNSYNCED }, 4096).unwrap();
    let mut model = Model::new();
    for at in 0..100u8 {
        commit(&log, &mut model, vec![(vec![at % 3], Some(vec![at; 400]))], false);
    }
    HAS_SPACE.store(false, Ordering::Relaxed);
    log.compact_all();
    assert_eq!(log.trouble().map(|fault| fault.kind), Some(Kind::Full));
    assert_eq!(all(&log), model);
    HAS_SPACE.store(true, Ordering::Relaxed);
    log.compact_all();
    assert_eq!(log.trouble(), None);
    assert_eq!(all(&log), model);
}
