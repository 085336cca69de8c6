//! Objects and contexts.

use crate::boundary::{code, length_or_code, overlaps};
use napi::bindgen_prelude::BufferSlice;
use napi_derive::napi;
use rotunda_kernel::Fault;
use rotunda_kernel::clock::Dot;
use rotunda_kernel::object::context::{self, Context};
use rotunda_kernel::object::{self, Object, attempts, compare, expiry, merge, metadata, version};

/// Joins two objects into `out`.
#[napi(catch_unwind)]
pub fn merge_objects(a: &[u8], b: &[u8], mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[a, b]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(merge::merge(a, b, &mut out))
}

/// 0 equal, 1 the first is newer, 2 the second is, 3 concurrent.
#[napi(catch_unwind)]
pub fn compare_objects(a: &[u8], b: &[u8]) -> i32 {
    compare::compare(a, b).map_or_else(Fault::code, |relation| relation as i32)
}

/// Clock and surviving dots of an object, into `out`.
#[napi(catch_unwind)]
pub fn object_metadata(object: &[u8], mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(metadata(object, &mut out))
}

/// Like `compare_objects`, but takes only the metadata of the second object.
#[napi(catch_unwind)]
pub fn compare_metadata(object: &[u8], metadata: &[u8]) -> i32 {
    compare::compare_metadata(object, metadata).map_or_else(Fault::code, |relation| relation as i32)
}

/// Writes the context that covers the whole object into `out`.
#[napi(catch_unwind)]
pub fn read_context(object: &[u8], mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(context::read_context(object, &mut out))
}

/// Records in the table which fingerprints are prunable, given that all owners have this object.
#[napi(catch_unwind)]
pub fn note_prunable(object: &[u8], mut table: BufferSlice) -> i32 {
    if overlaps(&table, &[object]) {
        return Fault::OutTooSmall.code();
    }
    code(Object::decode(object).map(|object| attempts::note_prunable(&object.siblings, &mut table)))
}

/// The context that a write is answered with, into `out`.
#[napi(catch_unwind)]
pub fn written_context(object: &[u8], actor: &[u8], counter: f64, mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object, actor]) {
        return Fault::OutTooSmall.code();
    }
    let Ok(actor) = actor.try_into() else { return Fault::BadWrite.code() };
    length_or_code(context::written_context(object, Dot { actor, counter: counter as u64 }, &mut out))
}

/// 1 if the object's clock contains the whole context, else 0.
#[napi(catch_unwind)]
pub fn covers_context(object: &[u8], context: &[u8]) -> i32 {
    context::covers_context(object, context).map_or_else(Fault::code, i32::from)
}

/// How many live siblings of the object the context covers.
#[napi(catch_unwind)]
pub fn live_covered(object: &[u8], context: &[u8]) -> i32 {
    length_or_code(context::live_covered(object, context))
}

/// Writes each sibling's visibility into `out`: 0 a hidden retry, 1 a repeat of an equal version, 2 shown.
#[napi(catch_unwind)]
pub fn sibling_visibilities(object: &[u8], mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(version::sibling_visibilities(object, &mut out))
}

/// The object without the unused entries of its clock, into `out`.
#[napi(catch_unwind)]
pub fn prune_object(object: &[u8], mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(object::prune(object, &mut out))
}

/// Counts the clock entries whose actor has no sibling left.
#[napi(catch_unwind)]
pub fn unused_entries(object: &[u8]) -> i32 {
    length_or_code(object::unused_entries(object))
}

/// The object as readers see it at this time, into `out`.
#[napi(catch_unwind)]
pub fn visible_object(object: &[u8], now_ms: f64, newest: bool, mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(expiry::visible(object, now_ms as u64, newest, &mut out))
}

/// The object without the values that had expired at this time, into `out`.
#[napi(catch_unwind)]
pub fn without_expired(object: &[u8], now_ms: f64, newest: bool, mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(expiry::without_expired(object, now_ms as u64, newest, &mut out))
}

/// The object with its expiries raised, into `out`.
#[napi(catch_unwind)]
pub fn touch_object(object: &[u8], now_ms: f64, expiry_ms: f64, mut out: BufferSlice) -> i32 {
    if overlaps(&out, &[object]) {
        return Fault::OutTooSmall.code();
    }
    length_or_code(expiry::touch(object, now_ms as u64, expiry_ms as u64, &mut out))
}

/// 0 if the bytes are a canonical object.
#[napi(catch_unwind)]
pub fn check_object(bytes: &[u8]) -> i32 {
    code(Object::decode(bytes).map(drop))
}

/// 0 if the bytes are a context.
#[napi(catch_unwind)]
pub fn check_context(bytes: &[u8]) -> i32 {
    code(Context::clock_of(bytes).map(drop))
}
