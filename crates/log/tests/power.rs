//! Power cuts: what was not synced is gone, or there as it pleases. Linux alone tells the path of an open file.
#![cfg(target_os = "linux")]

mod common;

use common::{Directory, Model, all, commit};
use proptest::{prelude::*, sample::Index};
use rotunda_log::{Calls, Log, examine};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fs,
    fs::File,
    io,
    os::fd::AsRawFd,
    path::{Path, PathBuf},
};

/// What the disk has.
#[derive(Clone, Default)]
struct Disk {
    /// By number, since files change their names.
    contents: BTreeMap<u64, Vec<u8>>,
    names: BTreeMap<String, u64>,
}

/// A moment at which the power may go: right after something was synced.
struct Moment {
    disk: Disk,
    /// Names that the system had and the disk perhaps not.
    names: BTreeMap<String, u64>,
    /// Batches that were acknowledged.
    batches: usize,
    /// The last of them that was to be on the disk, and so all before it.
    synced: usize,
}

#[derive(Default)]
struct Timeline {
    disk: Disk,
    directory: PathBuf,
    batches: usize,
    synced: usize,
    moments: Vec<Moment>,
}

thread_local! {
    static TIMELINE: RefCell<Timeline> = RefCell::default();
}

const RECORDED: Calls = Calls { sync, sync_names, ..Calls::DEFAULT };

fn number(path: &Path) -> u64 {
    std::os::unix::fs::MetadataExt::ino(&fs::metadata(path).unwrap())
}

fn change(change: impl FnOnce(&mut Disk)) -> io::Result<()> {
    TIMELINE.with_borrow_mut(|timeline| {
        change(&mut timeline.disk);
        let (disk, names) = (timeline.disk.clone(), names(&timeline.directory));
        timeline.moments.push(Moment { disk, names, batches: timeline.batches, synced: timeline.synced });
    });
    Ok(())
}

fn sync(file: &File) -> io::Result<()> {
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    let bytes = fs::read(&path)?;
    change(|disk| drop(disk.contents.insert(number(path.as_ref()), bytes)))
}

fn names(directory: &Path) -> BTreeMap<String, u64> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap());
    entries.map(|entry| (entry.file_name().into_string().unwrap(), number(&entry.path()))).collect()
}

fn sync_names(directory: &Path) -> io::Result<()> {
    change(|disk| disk.names = names(directory))
}

/// Begins anew with what is in the directory, all of it on the disk.
fn begin(directory: &Directory) {
    let path = directory.path();
    let names = names(path);
    let contents = names.iter().map(|(name, number)| (*number, fs::read(path.join(name)).unwrap())).collect();
    let disk = Disk { contents, names };
    TIMELINE.set(Timeline { disk, directory: path.to_owned(), ..Timeline::default() });
}

/// Leaves what the next start finds. `eager`: which names the file system had written by itself, also those of files whose contents it had not. Gives the batches that have to be there, and those that may.
fn cut(directory: &Directory, at: &Index, eager: u32) -> std::ops::RangeInclusive<usize> {
    let mut moments = TIMELINE.take().moments;
    let Moment { disk, names: mut known, batches, synced } = moments.swap_remove(at.index(moments.len()));
    let mut names = disk.names;
    let all: BTreeSet<String> = names.keys().chain(known.keys()).cloned().collect();
    for (place, name) in all.into_iter().enumerate() {
        if eager.rotate_right(place as u32) & 1 == 1 {
            match known.remove(&name) {
                Some(number) => names.insert(name, number),
                None => names.remove(&name),
            };
        }
    }
    let contents = |number| disk.contents.get(&number).cloned().unwrap_or_default();
    directory.fill(&names.into_iter().map(|(name, number)| (name, contents(number))).collect());
    // One may have been under way.
    synced..=batches + 1
}

/// Operations of one batch each, and whether that is synced; whether to compact, and to close in the end; which names are written early; when the power goes.
type Round = (Vec<(u8, Option<usize>, bool)>, bool, bool, u32, Index);

fn rounds() -> impl Strategy<Value = Vec<Round>> {
    let operations =
        prop::collection::vec((0u8..30, prop::option::weighted(0.6, 0usize..400), any::<bool>()), 1..60);
    prop::collection::vec((operations, any::<bool>(), any::<bool>(), any::<u32>(), any::<Index>()), 1..8)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn a_power_cut_takes_nothing_that_was_synced(rounds in rounds()) {
        let directory = Directory::new();
        let mut model = Model::new();
        let mut written = 0u8;
        for (operations, compacts, closes, eager, at) in rounds {
            begin(&directory);
            let log = Log::open_with(directory.path(), RECORDED, 4096).unwrap();
            prop_assert_eq!(&all(&log), &model);
            let mut models = vec![model.clone()];
            for (key, length, sync) in operations {
                written = written.wrapping_add(1);
                commit(&log, &mut model, vec![(vec![key], length.map(|length| vec![written; length]))], sync);
                models.push(model.clone());
                TIMELINE.with_borrow_mut(|timeline| {
                    timeline.batches += 1;
                    timeline.synced = if sync { timeline.batches } else { timeline.synced };
                });
                if compacts && written.is_multiple_of(16) {
                    log.compact().unwrap();
                }
            }
            if closes {
                log.close().unwrap();
            }
            drop(log);
            let may = cut(&directory, &at, eager);
            prop_assert!(!examine(directory.path()).unwrap());
            model = all(&Log::open_read_only(directory.path(), RECORDED).unwrap());
            prop_assert!(models.iter().enumerate().any(|(batches, one)| may.contains(&batches) && *one == model));
        }
    }
}
