//! What the tests of the log share.
#![allow(dead_code)]

use rotunda_log::{Batch, Calls, Log};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU32, Ordering},
};

pub type Model = BTreeMap<Vec<u8>, Vec<u8>>;
pub type Operation = (Vec<u8>, Option<Vec<u8>>);

/// A kill takes nothing that the system has.
pub const UNSYNCED: Calls = Calls { sync: |_| Ok(()), sync_names: |_| Ok(()), ..Calls::DEFAULT };

/// A directory that goes with its owner.
pub struct Directory(PathBuf);

impl Directory {
    pub fn new() -> Directory {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("rotunda-log-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path).unwrap();
        Directory(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Its files by name.
    pub fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let entries = fs::read_dir(&self.0).unwrap().map(|entry| entry.unwrap());
        entries
            .map(|entry| (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap()))
            .collect()
    }

    /// Makes these its files.
    pub fn fill(&self, files: &BTreeMap<String, Vec<u8>>) {
        for entry in fs::read_dir(&self.0).unwrap() {
            fs::remove_file(entry.unwrap().path()).unwrap();
        }
        for (name, bytes) in files {
            fs::write(self.0.join(name), bytes).unwrap();
        }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

pub fn batch(operations: &[Operation]) -> Batch {
    let mut batch = Batch::new(operations.len(), 0);
    for (key, value) in operations {
        match value {
            Some(value) => batch.put(key, value).unwrap(),
            None => batch.delete(key).unwrap(),
        }
    }
    batch
}

pub fn apply(model: &mut Model, operations: &[Operation]) {
    for (key, value) in operations {
        match value {
            Some(value) => model.insert(key.clone(), value.clone()),
            None => model.remove(key),
        };
    }
}

pub fn commit(log: &Log, model: &mut Model, operations: Vec<Operation>, sync: bool) {
    log.commit(batch(&operations), sync).unwrap();
    apply(model, &operations);
}

/// All rows, by pages.
pub fn all(log: &Log) -> Model {
    let mut rows = Model::new();
    let mut from = Vec::new();
    loop {
        let page = log.scan(&from, None, false, 7, 1000).unwrap();
        let mut bytes = &*page.bytes;
        while !bytes.is_empty() {
            let length = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
            let (key, value) = (length(0), length(4));
            let row = &bytes[8..8 + key + value];
            assert!(row[..key] >= *from, "in order");
            from = row[..key].to_vec();
            from.push(0);
            rows.insert(row[..key].to_vec(), row[key..].to_vec());
            bytes = &bytes[8 + key + value..];
        }
        if page.done {
            return rows;
        }
    }
}

/// Holds every key of the model against the log, and one that is not there.
pub fn check(log: &Log, model: &Model) {
    let mut keys: Vec<&[u8]> = model.keys().map(|key| &**key).collect();
    keys.push(b"never");
    let rows = log.get(&keys).unwrap();
    for (key, row) in keys.iter().zip(&rows) {
        assert_eq!(row.as_ref().map(|row| row.value()), model.get(*key).map(|value| &**value));
    }
    assert_eq!(all(log), *model);
}
