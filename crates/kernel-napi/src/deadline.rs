//! A hard deadline for the exit of the process.

use std::{thread, time::Duration};

use napi_derive::napi;

/// Exits with this code after the delay, even if the main thread is blocked on a full pipe.
#[napi(catch_unwind)]
pub fn end_process_within(code: i32, ms: u32) {
    // If no thread can be started there is no deadline: the caller exits by itself.
    let _ = thread::Builder::new().spawn(move || {
        thread::sleep(Duration::from_millis(u64::from(ms)));
        super::process::end_process(code);
    });
}
