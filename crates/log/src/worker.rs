//! The thread in the background.

use crate::fault::Fault;
use crate::{Log, lock};
use std::{
    sync::{Arc, Condvar, Mutex, PoisonError},
    thread,
    time::Duration,
};

/// How often it looks whether there is anything to do.
const LOOK: Duration = Duration::from_secs(1);

/// Wakes the thread in the background, and ends it.
#[derive(Default)]
pub struct Signal {
    /// Whether there is work, and whether to stop.
    flags: Mutex<(bool, bool)>,
    changed: Condvar,
}

impl Signal {
    /// A segment is full.
    pub fn wake(&self) {
        lock(&self.flags).0 = true;
        self.changed.notify_all();
    }

    /// Stops compaction at its next step.
    pub fn stop(&self) {
        lock(&self.flags).1 = true;
        self.changed.notify_all();
    }

    /// The log is being closed.
    pub fn stopped(&self) -> bool {
        lock(&self.flags).1
    }

    /// Waits for work or the next poll. False when stopped.
    fn wait(&self) -> bool {
        let waiting = self.changed.wait_timeout_while(lock(&self.flags), LOOK, |flags| !flags.0 && !flags.1);
        let (mut flags, _) = waiting.unwrap_or_else(PoisonError::into_inner);
        flags.0 = false;
        !flags.1
    }
}

impl Log {
    /// Begins the thread that compacts.
    pub(crate) fn start_worker(self: &Arc<Log>) -> Result<(), Fault> {
        let log = self.clone();
        let worker = thread::Builder::new().name("log compaction".into()).spawn(move || {
            while log.signal.wait() {
                log.compact_all();
            }
        });
        *lock(&self.worker) = Some(worker?);
        Ok(())
    }

    /// Compacts until nothing is worth it. A failure only costs disk space, and is retried next time.
    pub fn compact_all(&self) {
        let result = loop {
            match self.compact() {
                Ok(true) => {}
                Ok(false) => break Ok(()),
                Err(fault) => break Err(fault),
            }
        };
        if !self.signal.stopped() {
            *lock(&self.trouble) = result.err();
        }
    }

    /// Why compaction fails; `None`: it does not.
    pub fn trouble(&self) -> Option<Fault> {
        lock(&self.trouble).clone()
    }
}
