//! The newest segment, which all batches are appended to.

use crate::batch::Batch;
use crate::fault::{Fault, Kind};
use crate::index::Place;
use crate::keys::remove;
use crate::recovery::finish;
use crate::segment::{HEADER, Reach, Segment, Span};
use crate::{Log, lock};
use std::{fs, io, sync::Arc, time::Instant};

/// Space is preallocated with zeros in steps of this size, so that a sync need not write file metadata.
const STEP: u64 = 1024 * 1024;
static ZEROS: [u8; STEP as usize] = [0; STEP as usize];

/// Where the next batch goes.
pub struct Writer {
    segment: Arc<Segment>,
    /// The segment's number.
    number: u32,
    at: u64,
    preallocate: u64,
    synced: bool,
    /// Why nothing is written any more. Set while a batch is written, too: it may end in a panic.
    broken: Option<Fault>,
}

impl Writer {
    /// A new segment, with what lies before it on the disk.
    pub fn begin(log: &Log, span: Span, reach: Reach) -> Result<Writer, Fault> {
        let segment = Arc::new(Segment::create(&log.directory, span, reach, "log")?);
        let preallocate = HEADER as u64 + log.step();
        segment.write(&ZEROS[..log.step() as usize], HEADER as u64)?;
        (log.calls.sync)(segment.file())?;
        (log.calls.sync_names)(&log.directory)?;
        let at = HEADER as u64;
        let number = log.change().add(segment.clone(), at, false);
        Ok(Writer { segment, number, at, preallocate, synced: true, broken: None })
    }

    fn append(&mut self, log: &Log, batch: &mut Batch, sync: bool) -> Result<u64, Fault> {
        let length = batch.len() as u64;
        if !batch.is_empty() && self.at + length > log.segment_bytes && self.at > HEADER as u64 {
            self.roll(log)?;
        }
        let at = self.at;
        if !batch.is_empty() {
            self.preallocate(log, at + length)?;
            self.segment.write(batch.seal(self.segment.nonce, at), at)?;
            self.at += length;
            self.synced = false;
        }
        if sync {
            self.sync(log)?;
        }
        Ok(at)
    }

    /// Goes on in a new segment.
    fn roll(&mut self, log: &Log) -> Result<(), Fault> {
        self.sync(log)?;
        let last = self.segment.span.last;
        *self = Writer::begin(log, Span::behind(last, last)?, self.reach())?;
        *lock(&log.rolled) = Instant::now();
        log.signal.wake();
        Ok(())
    }

    /// Preallocates space. On a nearly full disk, space for the batch alone is enough.
    fn preallocate(&mut self, log: &Log, end: u64) -> Result<(), Fault> {
        if end > self.preallocate {
            match self.segment.write(&ZEROS[..log.step() as usize], end) {
                Ok(()) => self.preallocate = end + log.step(),
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) =>
                {
                    self.preallocate = end
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn sync(&mut self, log: &Log) -> Result<(), Fault> {
        if !self.synced {
            (log.calls.sync)(self.segment.file())?;
            self.synced = true;
        }
        Ok(())
    }

    /// How far the history goes.
    fn reach(&self) -> Reach {
        match self.at {
            at if at == HEADER as u64 => self.segment.reach,
            at => Reach { position: self.segment.span.last, length: at as u32, before: at as u32 },
        }
    }

    /// After a failure the segment is left as it is, for the next opening to judge.
    pub fn end(mut self, log: &Log) -> Result<(), Fault> {
        if self.broken.is_some() {
            return Ok(());
        }
        self.sync(log)?;
        if self.at == HEADER as u64 {
            let _ = remove(&log.directory, self.segment.span);
            return Ok(fs::remove_file(self.segment.span.path(&log.directory, "log"))?);
        }
        let keys = log.keys_of(&self.segment, self.at)?;
        finish(&log.directory, &self.segment, self.at, &keys, &log.calls)
    }
}

fn read_only() -> Fault {
    Fault::new(Kind::Unavailable, "the log is open for reading alone")
}

impl Log {
    fn step(&self) -> u64 {
        STEP.min(self.segment_bytes / 8)
    }

    /// Makes all commits durable, and returns how far the log reaches.
    pub(crate) fn sync(&self) -> Result<Reach, Fault> {
        self.with_writer(|writer| writer.sync(self).map(|()| writer.reach()))
    }

    /// Ends the newest segment, unless it is empty. Returns the number of the one that takes writes now.
    pub(crate) fn roll(&self) -> Result<u32, Fault> {
        self.with_writer(|writer| {
            if writer.at > HEADER as u64 {
                writer.roll(self)?;
            }
            Ok(writer.number)
        })
    }

    /// A failure of `work` ends all writing.
    fn with_writer<T>(&self, work: impl FnOnce(&mut Writer) -> Result<T, Fault>) -> Result<T, Fault> {
        let mut guard = lock(&self.writer);
        let Some(writer) = &mut *guard else { return Err(read_only()) };
        if let Some(fault) = &writer.broken {
            return Err(fault.clone());
        }
        work(writer).inspect_err(|fault| writer.broken = Some(fault.clone()))
    }

    /// Commits a batch atomically. With `sync`, it and all earlier batches are durable afterwards; without, the
    /// operating system has it.
    pub fn commit(&self, mut batch: Batch, sync: bool) -> Result<(), Fault> {
        let mut guard = lock(&self.writer);
        let Some(writer) = &mut *guard else {
            return Err(read_only());
        };
        if let Some(fault) = &writer.broken {
            return Err(fault.clone());
        }
        writer.broken = Some(Fault::new(Kind::Unknown, "a write was cut off"));
        let at = match writer.append(self, &mut batch, sync) {
            Ok(at) => at,
            Err(fault) => {
                writer.broken = Some(fault.clone());
                return Err(fault);
            }
        };
        let mut state = self.change();
        for record in batch.records(at) {
            let place = Place { segment: writer.number, offset: record.offset, length: record.length };
            state.apply(record.key, place);
        }
        if let Some(part) = state.parts.get_mut(&writer.number) {
            part.length = writer.at;
        }
        writer.broken = None;
        Ok(())
    }
}
