/**
 * The latest writes of an atomic key, oldest first: `[id, 8][version, varint]` for each. They stay encoded, because
 * every write passes them on, and objects for them would take more time than the rest of its decision.
 */

import { varintLength, writeVarint } from '../../common/encoding/varint.js'
import { limits } from '../../common/limits.js'
import { Reader } from '../../kernel/index.js'

export type Names = Uint8Array

export const NAME_BYTES = 8
export const NO_NAMES: Names = new Uint8Array(0)

/** The version that the write with this id got. */
export function versionNamed(names: Names, id: Uint8Array): number | undefined {
  for (let at = 0; at < names.length; at = after(names, at)) {
    let same = 0
    while (same < NAME_BYTES && names[at + same] === id[same]) same++
    if (same === NAME_BYTES) return versionAt(names, at)
  }
  return undefined
}

/** As `versionNamed`, for an id that may have several entries. */
export function lastVersionNamed(names: Names, id: Uint8Array): number | undefined {
  let version: number | undefined
  for (let at = 0; at < names.length; at = after(names, at))
    if (id.every((byte, place) => names[at + place] === byte)) version = versionAt(names, at)
  return version
}

/** Of the id of a chosen name, these bytes stand for the name, and the rest for its write. */
export const CHOSEN_BYTES = 5

/** True if another write has had the name of this id. */
export function hasOtherWrite(names: Names, id: Uint8Array): boolean {
  for (let at = 0; at < names.length; at = after(names, at)) {
    let same = 0
    while (same < NAME_BYTES && names[at + same] === id[same]) same++
    if (same >= CHOSEN_BYTES) return same < NAME_BYTES
  }
  return false
}

export function hasVersion(names: Names, version: number): boolean {
  for (let at = 0; at < names.length; at = after(names, at)) if (versionAt(names, at) === version) return true
  return false
}

/** True if a further write displaces the oldest. */
export function isFull(names: Names): boolean {
  let count = 0
  for (let at = 0; at < names.length; at = after(names, at)) count++
  return count >= limits.atomicNames
}

/** Adds a write. `dropped` is the version of the one that had to go for it, or 0. */
export function withName(before: Names, id: Uint8Array, version: number): { names: Names; dropped: number } {
  const drops = isFull(before)
  const kept = drops ? before.subarray(after(before, 0)) : before
  const names = Buffer.allocUnsafe(kept.length + NAME_BYTES + varintLength(version))
  names.set(kept)
  names.set(id, kept.length)
  writeVarint(names, kept.length + NAME_BYTES, version)
  return { names, dropped: drops ? versionAt(before, 0) : 0 }
}

/** Takes the rest of the reader. Throws KernelError unless that is whole entries. */
export function readNames(reader: Reader): Names {
  const from = reader.at
  const length = reader.left
  while (reader.left > 0) {
    reader.skip(NAME_BYTES)
    reader.varint()
  }
  reader.at = from
  return reader.take(length)
}

function versionAt(names: Names, entry: number): number {
  return new Reader(names, 'bad-object', entry + NAME_BYTES).varint()
}

/** Where the next entry begins. */
function after(names: Names, entry: number): number {
  let at = entry + NAME_BYTES
  while (names[at]! >= 0x80) at++
  return at + 1
}
