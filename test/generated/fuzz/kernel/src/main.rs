//! Runs the decoder named by `ROTUNDA_FUZZ_TARGET` under libFuzzer. Any input must give a fault or a value, accepted
//! input must encode to the same bytes, and no allocation may exceed a multiple of the input.
#![no_main]

mod memory;
mod targets;

use libfuzzer_sys::fuzz_target;
use std::sync::OnceLock;

static TARGET: OnceLock<fn(&[u8])> = OnceLock::new();

fuzz_target!(|bytes: &[u8]| {
    let run = TARGET.get_or_init(|| {
        let name = std::env::var("ROTUNDA_FUZZ_TARGET").unwrap_or_default();
        targets::named(&name).unwrap_or_else(|| panic!("there is no target {name:?}"))
    });
    memory::bounded(bytes.len(), || run(bytes));
});
