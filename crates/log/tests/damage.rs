//! A small log, cut off at every byte and with every byte changed: nothing wrong is shown, and nothing but a torn end goes without a word.

mod common;

use common::{Directory, Model, Operation, UNSYNCED, all, apply, batch};
use rotunda_log::{Kind, Log, examine};
use std::{collections::BTreeMap, path::Path};

const SEGMENT_BYTES: u64 = 1 << 20;

fn batches() -> Vec<Vec<Operation>> {
    let put = |key: &str, value: &str| (key.into(), Some(value.into()));
    let delete = |key: &str| (key.into(), None);
    vec![
        vec![put("a", "one"), put("b", "two")],
        vec![put("a", "three"), delete("b"), put("c", "")],
        vec![delete("a"), put("d", "four")],
        vec![put("b", "five"), put("a", "six")],
    ]
}

/// What there is after each batch, with the length of the segment.
fn written(directory: &Directory) -> Vec<(usize, Model)> {
    let log = open(directory.path()).unwrap();
    let mut model = Model::new();
    let mut states = vec![(44, model.clone())];
    for operations in batches() {
        let length = states.last().unwrap().0 + batch(&operations).len();
        log.commit(batch(&operations), true).unwrap();
        apply(&mut model, &operations);
        states.push((length, model.clone()));
    }
    states
}

fn open(directory: &Path) -> Result<std::sync::Arc<Log>, rotunda_log::Fault> {
    Log::open_with(directory, UNSYNCED, SEGMENT_BYTES)
}

fn only(files: &BTreeMap<String, Vec<u8>>) -> String {
    assert_eq!(files.len(), 1);
    files.keys().next().unwrap().clone()
}

#[test]
fn cut_off_anywhere_it_has_all_batches_before() {
    let directory = Directory::new();
    let states = written(&directory);
    let files = directory.files();
    let name = only(&files);
    let end = states.last().unwrap().0;
    for length in 0..=end {
        // The rest may be missing, zeros or garbage.
        for tail in [vec![], vec![0; 100], vec![b'~'; 100]] {
            let bytes = [&files[&name][..length], &tail].concat();
            // A segment without a whole header holds nothing that was acknowledged, but only zeros say so.
            if length < 44 && !tail.is_empty() {
                continue;
            }
            directory.fill(&BTreeMap::from([(name.clone(), bytes)]));
            assert!(!examine(directory.path()).unwrap(), "{length}");
            let expected = &states.iter().rfind(|(at, _)| *at <= length.max(44)).unwrap().1;
            let log = open(directory.path()).unwrap();
            assert_eq!(all(&log), *expected, "cut off at {length}");
            log.close().unwrap();
            assert_eq!(all(&open(directory.path()).unwrap()), *expected, "opened again");
        }
    }
}

/// Without the batch that lies at this byte.
fn without(states: &[(usize, Model)], at: usize) -> Model {
    let damaged = states.iter().rposition(|(start, _)| *start <= at).unwrap();
    let mut model = Model::new();
    for (number, operations) in batches().iter().enumerate() {
        if number != damaged {
            apply(&mut model, operations);
        }
    }
    model
}

#[test]
fn a_changed_byte_costs_its_batch_and_is_told() {
    let directory = Directory::new();
    let states = written(&directory);
    let files = directory.files();
    let name = only(&files);
    let (end, last) = (states.last().unwrap().0, states[states.len() - 2].0);
    for at in 0..end {
        let mut files = files.clone();
        files.get_mut(&name).unwrap()[at] ^= 1 << (at % 8);
        directory.fill(&files);
        if at < 44 {
            assert_eq!(examine(directory.path()).unwrap_err().kind, Kind::Corrupt, "{at}");
            assert_eq!(open(directory.path()).err().unwrap().kind, Kind::Corrupt, "{at}");
            assert_eq!(directory.files(), files, "left as it is");
            continue;
        }
        // A damaged last batch looks like a torn write. The caller has to detect that loss itself.
        assert_eq!(examine(directory.path()).unwrap(), at < last, "{at}");
        assert_eq!(directory.files(), files, "examined only");
        let log = open(directory.path()).unwrap();
        assert_eq!(all(&log), without(&states, at), "{at}");
        assert!(!examine(directory.path()).unwrap(), "told once");
    }
}

#[test]
fn damage_in_a_finished_segment_is_an_error_for_its_rows_alone() {
    let directory = Directory::new();
    let states = written(&directory);
    open(directory.path()).unwrap().close().unwrap();
    let files = directory.files();
    let name = files.keys().find(|name| name.ends_with("log")).unwrap().clone();
    let model = &states.last().unwrap().1;
    for at in 44..states.last().unwrap().0 {
        let mut files = files.clone();
        files.get_mut(&name).unwrap()[at] ^= 1 << (at % 8);
        directory.fill(&files);
        assert!(!examine(directory.path()).unwrap());
        let log = open(directory.path()).unwrap();
        for (key, value) in model {
            match log.get(&[key]) {
                Ok(rows) => assert_eq!(rows[0].as_ref().map(|row| row.value()), Some(&**value), "{at}"),
                Err(fault) => assert_eq!(fault.kind, Kind::Corrupt),
            }
        }
        let scanned = all(&log);
        assert_eq!(scanned.keys().collect::<Vec<_>>(), model.keys().collect::<Vec<_>>());
    }
}

#[test]
fn a_damaged_key_file_is_made_anew() {
    let directory = Directory::new();
    let states = written(&directory);
    open(directory.path()).unwrap().close().unwrap();
    let files = directory.files();
    let name = files.keys().find(|name| name.ends_with("keys")).unwrap().clone();
    for at in 0..files[&name].len() {
        for cut in [true, false] {
            let mut changed = files.clone();
            let bytes = changed.get_mut(&name).unwrap();
            if cut {
                bytes.truncate(at)
            } else {
                bytes[at] ^= 1 << (at % 8)
            }
            directory.fill(&changed);
            assert!(!examine(directory.path()).unwrap());
            let log = open(directory.path()).unwrap();
            assert_eq!(all(&log), states.last().unwrap().1);
            assert_eq!(directory.files()[&name], files[&name]);
        }
    }
}

#[test]
fn a_missing_segment_is_told_and_nothing_is_changed() {
    let directory = Directory::new();
    for round in 0..3 {
        let log = open(directory.path()).unwrap();
        log.commit(batch(&[(vec![round], Some(vec![round]))]), true).unwrap();
        log.close().unwrap();
    }
    let files = directory.files();
    assert_eq!(files.len(), 6);
    for name in files.keys().filter(|name| name.ends_with("log")).take(2) {
        let mut left = files.clone();
        left.remove(name);
        directory.fill(&left);
        assert_eq!(examine(directory.path()).unwrap_err().kind, Kind::Corrupt);
        assert_eq!(open(directory.path()).err().unwrap().kind, Kind::Corrupt);
        assert_eq!(directory.files(), left);
    }
}

#[test]
fn values_that_cannot_be_read_hide_no_others() {
    let directory = Directory::new();
    let log = open(directory.path()).unwrap();
    for key in 0..9u8 {
        log.commit(batch(&[(vec![key], Some(vec![7; 100]))]), true).unwrap();
    }
    let name = only(&directory.files());
    std::fs::File::options().write(true).open(directory.path().join(name)).unwrap().set_len(700).unwrap();
    let rows = all(&log);
    assert_eq!(rows.len(), 9);
    assert_eq!(rows[&vec![0]], vec![7; 100]);
    assert_eq!(rows[&vec![8]], vec![0; 100]);
    assert_eq!(log.get(&[&[8]]).err().unwrap().kind, Kind::Corrupt);
}
