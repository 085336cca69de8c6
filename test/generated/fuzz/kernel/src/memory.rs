//! Tracks the largest allocation.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

struct Counting;

thread_local! {
    static LARGEST: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: every call is passed on to the system's allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        LARGEST.with(|largest| largest.set(largest.get().max(layout.size())));
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, place: *mut u8, layout: Layout) {
        unsafe { System.dealloc(place, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// What a target may ask for beside a multiple of its input: its own buffers.
const OWN_BYTES: usize = 64 * 1024;

pub fn bounded(input: usize, run: impl FnOnce()) {
    LARGEST.with(|largest| largest.set(0));
    run();
    let largest = LARGEST.with(Cell::get);
    assert!(largest <= 64 * input + OWN_BYTES, "{largest} bytes at once for an input of {input}");
}
