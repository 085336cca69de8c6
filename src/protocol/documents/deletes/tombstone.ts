/**
 * What a delete and a touch leave for the changes that are concurrent with them.
 *
 * Every version holds the whole document, so a concurrent change would bring back all that a delete removed. The tombstone
 * therefore carries the *remains*: the document without its fields. Joined with a version, they take out what the delete
 * had seen.
 *
 *     stored     television (A1)  coupon (A2)
 *     change     television (A1)  coupon (A2)  gum (B1)
 *     delete     seen: A1 to A2                                   shown: gum
 *
 * A touch raises the expiry of a version in place, and a concurrent change replaces that version. So the touch also leaves a
 * tombstone that removes nothing and has the new expiry. The change has not seen it, and shared-expiry.ts applies it to the
 * change's version. Being no value, it makes no sibling and brings nothing back.
 */
import { limits } from '../../../common/limits.js'
import {
  decodeObject,
  highestCounter,
  KernelError,
  liveCount,
  type Sibling,
  siblingCount,
} from '../../../kernel/index.js'
import type { DerivedWrite, Deriver } from '../../effects.js'
import { type EndedRoot, withEndedRoots } from '../../updates/blind-deletes.js'
import { type Document, markOf, NEVER_MS, ROOT_PATH } from '../document.js'
import { decodeCarried, encodeCarried, encodeDocument, type Skip } from '../encoding/format.js'
import { EMPTY_FIELD } from '../fields.js'
import { withoutOldNames } from '../names.js'
import { documentToRemove, hasRemains, isDocument, mayBeJsonObject } from '../origins.js'
import { cutsOf } from '../totals.js'
import { updatesAfter } from '../updates/failed-updates.js'
import { withDelete } from './deletes.js'

export function isTouch({ tombstone, expiryMs }: Sibling): boolean {
  return tombstone && expiryMs !== undefined
}

/** Makes a row for a key that has none. */
export function bareTombstone(wallMs: number): DerivedWrite['write'] {
  const none = new Uint8Array(0)
  return {
    tombstone: true,
    incomplete: false,
    wallMs,
    operation: none,
    operationIsClients: false,
    attributes: none,
    value: none,
  }
}

/** The write of a tombstone. The kernel drops all other tombstones of the row, so this one takes over what they carry. */
export class TombstoneWrite implements Deriver {
  readonly #asked: DerivedWrite
  readonly #removed: readonly Sibling[]
  readonly #wins: boolean
  readonly #ended: readonly EndedRoot[]

  /**
   * `removed` are the siblings that the coordinator has read and the context covers. A change may have replaced them since.
   * With `wins` the remains record the delete, so that it wins over conditional changes (deletes.ts). `ended` does the
   * same for the updates of a plain key.
   */
  constructor(
    asked: DerivedWrite,
    removed: readonly Sibling[],
    wins = false,
    ended: readonly EndedRoot[] = [],
  ) {
    this.#ended = ended
    this.#wins = wins
    this.#asked = asked
    this.#removed = removed
  }

  derive(object: Uint8Array, actor: Uint8Array): DerivedWrite {
    return withEndedRoots(this.#withRemains(object, actor), this.#ended, object)
  }

  #withRemains(object: Uint8Array, actor: Uint8Array): DerivedWrite {
    const { write, context } = this.#asked
    try {
      const hasTombstones = object.length > 0 && liveCount(object) < siblingCount(object)
      const tombstones = hasTombstones ? decodeObject(object).siblings.filter((one) => one.tombstone) : []
      const sources = [...tombstones, ...this.#removed].filter(
        (sibling) => hasRemains(sibling) || isDocument(sibling) || mayBeJsonObject(sibling),
      )
      if (sources.length === 0 && !write.expiryMs) return this.#asked
      const touchedMs = write.expiryMs ? tombstones.map(({ expiryMs = 0 }) => expiryMs) : []
      const expiryMs = Math.max(write.expiryMs ?? 0, ...touchedMs)
      const remains = sources.length === 0 ? undefined : remainsOf(sources, this.#wins)
      const skips =
        remains?.writers.length === 0 && expiryMs === 0 ? [] : skipsUpTo(tombstones, object, actor)
      const attributes = encodeCarried({ skips, remains: encodeRemains(remains) })
      return { write: { ...write, expiryMs, attributes }, context }
    } catch (error) {
      // A client may put any bytes under the type of documents. They are deleted like any value.
      if (error instanceof KernelError) return this.#asked
      throw error
    }
  }
}

/** The attributes of a tombstone that removes this version. Throws KernelError for malformed bytes. */
export function carriedRemains(version: Sibling): Uint8Array {
  return encodeCarried({ skips: [], remains: encodeRemains(remainsOf([version], false)) })
}

function remainsOf(siblings: readonly Sibling[], wins: boolean): Document {
  const removed = documentToRemove(siblings)
  const document = withoutOldNames(wins ? withDelete(removed) : removed, limits.documentOperations)
  const cuts = []
  for (const cut of cutsOf(document, document.root, ROOT_PATH))
    if (cuts.push(cut) === limits.documentCuts) break
  return {
    ...document,
    begunMs: NEVER_MS,
    // A touch of a deleted put must not extend the next document.
    puts: document.puts.map((put) => ({ ...put, expiryMs: NEVER_MS })),
    cuts: [...document.cuts, ...cuts].slice(-limits.documentCuts),
    updates: updatesAfter(document, { replaceAll: {} }),
    expiry: undefined,
    root: EMPTY_FIELD,
  }
}

/** Remains beyond the limit are left out, so that a delete always ends a document's bookkeeping. */
function encodeRemains(remains: Document | undefined): Uint8Array {
  const value = remains && encodeDocument(remains).value
  return value === undefined || value.length > limits.remainsBytes ? new Uint8Array(0) : value
}

/** The skips of the tombstones, with the dot that this node is about to take. */
function skipsUpTo(tombstones: readonly Sibling[], object: Uint8Array, actor: Uint8Array): Skip[] {
  const counter = object.length === 0 ? 0 : highestCounter(decodeObject(object).clock, actor)
  const [last, to] = [markOf({ actor, counter }), markOf({ actor, counter: counter + 1 })]
  const skips = tombstones.flatMap(({ attributes }) => decodeCarried(attributes).skips)
  const from = skips.find((skip) => skip.to === last)?.from ?? last
  const byStart = new Map([...skips, { from, to }].map((skip) => [skip.from, skip]))
  return [...byStart.values()].slice(-limits.tombstoneSkips)
}

/**
 * Moves the writers' marks past their tombstones. A node would otherwise begin a new term after each of its deletes and
 * touches (terms.ts), and the terms would fill the document.
 */
export function withSkips(document: Document, tombstones: readonly Sibling[]): Document {
  if (tombstones.length === 0) return document
  const skips = tombstones.flatMap(({ attributes }) => decodeCarried(attributes).skips)
  const moved = (mark: number) => skips.find(({ from }) => from === mark)?.to ?? mark
  return { ...document, writers: document.writers.map((writer) => ({ ...writer, mark: moved(writer.mark) })) }
}
