//! Recovery at startup: finds the valid files and loads them.

use crate::fault::Fault;
use crate::keys::{Keys, has_keys};
use crate::merging::merge;
use crate::segment::{HEADER, Reach, Segment, Span, Survey, survey};
use crate::state::State;
use crate::{Calls, Log};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The files of a directory.
#[derive(Default)]
struct Files {
    /// Segments that count, oldest first.
    spans: Vec<Span>,
    /// Files left over from a crash.
    leftovers: Vec<PathBuf>,
}

fn files_of(directory: &Path) -> Result<Files, Fault> {
    let (mut spans, mut keys, mut files) = (Vec::new(), Vec::new(), Files::default());
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let text = |part: Option<&OsStr>| part.and_then(OsStr::to_str).unwrap_or_default().to_owned();
        let Some(span) = Span::parse(&text(path.file_stem())) else { continue };
        match &*text(path.extension()) {
            "log" => spans.push(span),
            "keys" => keys.push(span),
            "log-new" | "keys-new" => files.leftovers.push(path),
            _ => {}
        }
    }
    spans.sort_by_key(|span| span.first);
    let counts = |span: &Span| !spans.iter().any(|other| other.replaces(*span));
    files.spans = spans.iter().copied().filter(counts).collect();
    let goes = |span: &&Span| !files.spans.contains(span);
    files.leftovers.extend(keys.iter().filter(goes).map(|span| span.path(directory, "keys")));
    files.leftovers.extend(spans.iter().filter(goes).map(|span| span.path(directory, "log")));
    let mut last = 0;
    for span in &files.spans {
        if span.first - 1 != last {
            let missing = format!("{} lacks what came behind segment {last}", directory.display());
            return Err(Fault::corrupt(missing));
        }
        last = span.last;
    }
    Ok(files)
}

/// Whether opening would skip batches in the middle of the log and erase the evidence. Changes nothing.
pub fn examine(directory: &Path) -> Result<bool, Fault> {
    let Files { spans, .. } = match files_of(directory) {
        Err(_) if !directory.exists() => return Ok(false),
        files => files?,
    };
    let (mut last, mut reaches, mut ends) = (0, Vec::new(), BTreeMap::new());
    for (index, &span) in spans.iter().enumerate() {
        let Some(segment) = Segment::open(directory, span, false)? else { break };
        if !has_keys(directory, &segment)? {
            let bytes = segment.read_all()?;
            let found = survey(&bytes, segment.nonce);
            if is_damaged(&found, &bytes, index + 1 == spans.len()) {
                return Ok(true);
            }
            if span.generation == 0 {
                ends.insert(span.last, found.end);
            }
        }
        let Reach { position, length, before } = segment.reach;
        reaches.extend([(position, length), (span.first - 1, before)]);
        last = span.last;
    }
    let is_short = |(position, length)| ends.get(&position).is_some_and(|&end| end < length as usize);
    Ok(reaches.into_iter().any(|(position, length)| position > last || is_short((position, length))))
}

/// Only the last segment can have a torn end: each is on the disk before the next begins.
fn is_damaged(survey: &Survey, bytes: &[u8], is_last: bool) -> bool {
    survey.damaged || (!is_last && bytes[survey.end..].iter().any(|&byte| byte != 0))
}

/// Where the history goes on.
#[derive(Default)]
pub struct End {
    /// Of the last segment.
    pub reach: Reach,
    /// The highest position that any segment knows of.
    pub known: u32,
}

/// Reads what is there.
pub fn load(directory: &Path, calls: &Calls, writable: bool) -> Result<(State, End), Fault> {
    let Files { spans, mut leftovers } = files_of(directory)?;
    let mut state = State::default();
    let (mut end, mut found_keys) = (End::default(), Vec::new());
    for (index, &span) in spans.iter().enumerate() {
        let is_last = index + 1 == spans.len();
        let found = match Segment::open(directory, span, writable)? {
            Some(segment) => read(directory, segment, is_last, writable, calls)?,
            None => None,
        };
        let Some((segment, length, keys)) = found else {
            if !is_last || span.generation > 0 {
                return Err(Fault::corrupt(format!("{} is empty", span.path(directory, "log").display())));
            }
            leftovers.push(span.path(directory, "log"));
            break;
        };
        end.known = end.known.max(segment.reach.position);
        end.reach = Reach { position: span.last, length: length as u32, before: length as u32 };
        let number = state.add(Arc::new(segment), length, true);
        found_keys.push((number, keys));
    }
    merge(&mut state, found_keys)?;
    if writable {
        // A crash may have come before the names of what replaces them were on the disk.
        (calls.sync_names)(directory)?;
        for path in leftovers {
            match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
                _ => {}
            }
        }
        (calls.sync_names)(directory)?;
    }
    Ok((state, end))
}

/// A segment with its length and its keys. `None`: it is the last, and nothing was written to it.
fn read(
    directory: &Path,
    segment: Segment,
    is_last: bool,
    writable: bool,
    calls: &Calls,
) -> Result<Option<(Segment, u64, Keys)>, Fault> {
    if let Some(keys) = Keys::load(directory, &segment)? {
        let length = segment.file().metadata()?.len();
        return Ok(Some((segment, length, keys)));
    }
    let bytes = segment.read_all()?;
    let found = survey(&bytes, segment.nonce);
    let end = found.end;
    if is_last && end == HEADER && segment.span.generation == 0 {
        return Ok(None);
    }
    if writable && is_damaged(&found, &bytes, is_last) && has_keys(directory, &segment)? {
        // `examine` trusted the key file. Without one it scans the segment.
        crate::keys::remove(directory, segment.span)?;
        let path = segment.span.path(directory, "log");
        return Err(Fault::corrupt(format!("{} and its key file are damaged; start again", path.display())));
    }
    let keys = Keys::of(found.records);
    if writable {
        if is_last {
            // After a failed sync the system marks unwritten pages clean, so only rewriting them is sure to reach the
            // disk.
            segment.write(&bytes[..end], 0)?;
        }
        finish(directory, &segment, end as u64, &keys, calls)?;
    }
    Ok(Some((segment, end as u64, keys)))
}

/// Seals a segment: truncates its preallocated space and writes the key file.
pub fn finish(
    directory: &Path,
    segment: &Segment,
    length: u64,
    keys: &Keys,
    calls: &Calls,
) -> Result<(), Fault> {
    segment.file().set_len(length)?;
    (calls.sync)(segment.file())?;
    Ok(keys.save(directory, segment, length, calls)?)
}

impl Log {
    /// The keys of a written segment, from its key file or by scanning it.
    pub(crate) fn keys_of(&self, segment: &Segment, length: u64) -> Result<Keys, Fault> {
        if let Some(keys) = Keys::load(&self.directory, segment)? {
            return Ok(keys);
        }
        let mut bytes = vec![0; length as usize];
        segment.read(&mut bytes, 0)?;
        let found = survey(&bytes, segment.nonce);
        if found.damaged || found.end as u64 != length {
            return Err(Fault::corrupt("a segment is damaged"));
        }
        Ok(Keys::of(found.records))
    }
}
