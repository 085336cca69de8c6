/** Messages of tombstone GC (types 48 to 54, 60 and 100), and their codecs. src/protocol/tombstone-gc explains the protocol. */

import { type ByteReader, type ByteWriter, WireError } from '../formats/bytes.js'
import {
  bytes,
  counted,
  type Field,
  fixed,
  nodeIds,
  record,
  repeated,
  rest,
  rowKey,
  u53,
} from '../formats/layout.js'
import { ACTOR_BYTES, checkObject, type Dot } from '../kernel/index.js'
import { familyCodec, type ReplicaStatus, readExpiryMs, status } from './fields.js'

/** A key to collect, with the digest of its object. */
export interface GcKey {
  readonly rowKey: Uint8Array
  /** 16 bytes. */
  readonly digest: Uint8Array
  /** The row stays, and only its expired values go. */
  readonly expiry?: Expiry | undefined
  /** With `expiry`, in a `removalAsk`. */
  readonly removal?: Removal | undefined
  /** The key only ever had one version, which has expired. No backup can bring it back, so the history of tombstone GC leaves it out. */
  readonly skipsHistory?: boolean
}

/** Which values of a row have expired. */
export interface Expiry {
  /** Those that end at this wall time or before. */
  readonly expiryMs: number
  /** The bucket has `resolve: newest`: values hidden behind an expired one go too. */
  readonly newest: boolean
}

/** What the removal of expired values does to the owners' object. A member judges its hint for the key by it. */
export interface Removal {
  /** The object afterwards. Empty if that holds large values: a hint then has to equal the owners' object. */
  readonly left: Uint8Array
  /** The versions that go, with their ends. */
  readonly versions: readonly { readonly dot: Dot; readonly expiryMs: number }[]
}

/** Asks every member whether it is *clean*: it holds nothing of these keys except these objects. */
export interface GcAsk {
  readonly type: 'gcAsk'
  readonly id: number
  /** 16 bytes: digest of the asker's whole membership state. */
  readonly state: Uint8Array
  readonly keys: readonly GcKey[]
}
/** The same question, with `expiry` and `skipsHistory` of its keys. */
export interface ExpiryAsk extends Omit<GcAsk, 'type'> {
  readonly type: 'expiryAsk'
}
/** The question for expired values alone. Hints may agree, and members may be left out. */
export interface RemovalAsk extends Omit<GcAsk, 'type'> {
  readonly type: 'removalAsk'
  /** Ids of the processes that take no part. */
  readonly without: readonly string[]
}
/** The answer to `GcAsk` and `GcAgree`. */
export interface GcAnswer {
  readonly type: 'gcAnswer'
  readonly id: number
  readonly status: ReplicaStatus
  /** One bit for each key of the round, lowest bit first: set if the key is clean here. */
  readonly clean: Uint8Array
}
/** Lists the keys that were clean on all members, and asks whether they were untouched since. */
export interface GcAgree {
  readonly type: 'gcAgree'
  readonly id: number
  readonly clean: Uint8Array
}
/** Tells the owners to drop the agreed keys, unless they have changed. */
export interface GcDrop {
  readonly type: 'gcDrop'
  readonly id: number
  readonly clean: Uint8Array
}
export interface GcDropped {
  readonly type: 'gcDropped'
  readonly id: number
  readonly status: ReplicaStatus
  /** Keys that have no row here any more. */
  readonly clean: Uint8Array
}
/** A barrier: it arrives after everything that was sent before it. */
export interface GcFlush {
  readonly type: 'gcFlush'
  readonly id: number
}
export interface GcFlushed {
  readonly type: 'gcFlushed'
  readonly id: number
}

export type GcMessage =
  GcAsk | ExpiryAsk | RemovalAsk | GcAnswer | GcAgree | GcDrop | GcDropped | GcFlush | GcFlushed

const DIGEST_BYTES = 16

/** The byte after each key of an `expiryAsk`. The last two are followed by an expiry time. */
const KIND = { plain: 0, skipsHistory: 1, expiry: 2, expiryOfNewest: 3 } as const

const digest = fixed(DIGEST_BYTES)
const plainKey = record({ rowKey, digest })

const keyWithKind: Field<GcKey> = {
  write(writer, key) {
    plainKey.write(writer, key)
    writeKind(writer, key)
  },
  read: (body) => withKind(body, plainKey.read(body)),
}

const removal = record<Removal>({
  left: bytes(),
  versions: counted(
    record({ dot: record({ actor: fixed(ACTOR_BYTES), counter: u53 }), expiryMs: u53 }),
    ACTOR_BYTES + 16,
  ),
})

const keyWithRemoval: Field<GcKey> = {
  write(writer, key) {
    keyWithKind.write(writer, key)
    removal.write(writer, key.removal!)
  },
  read(body) {
    const key = { ...keyWithKind.read(body), removal: removal.read(body) }
    const { left } = key.removal
    if (key.expiry === undefined) throw new WireError('a key of a removal has no expiry')
    if (left.length > 0 && checkObject(left) !== 0) throw new WireError('a removal leaves a malformed object')
    return key
  },
}

export const GC_CODEC = familyCodec<GcMessage>({
  gcAsk: { state: digest, keys: repeated(plainKey) },
  expiryAsk: { state: digest, keys: repeated(keyWithKind) },
  removalAsk: { state: digest, without: nodeIds, keys: repeated(keyWithRemoval) },
  gcAnswer: { status, clean: rest },
  gcAgree: { clean: rest },
  gcDrop: { clean: rest },
  gcDropped: { status, clean: rest },
  gcFlush: {},
  gcFlushed: {},
})

function writeKind(writer: ByteWriter, { expiry, skipsHistory }: GcKey): void {
  if (expiry === undefined) writer.u8(skipsHistory ? KIND.skipsHistory : KIND.plain)
  else {
    writer.u8(expiry.newest ? KIND.expiryOfNewest : KIND.expiry)
    writer.u53(expiry.expiryMs)
  }
}

function withKind(body: ByteReader, { rowKey, digest }: GcKey): GcKey {
  const kind = body.u8()
  if (kind === KIND.plain) return { rowKey, digest }
  if (kind === KIND.skipsHistory) return { rowKey, digest, skipsHistory: true }
  if (kind > KIND.expiryOfNewest) throw new WireError('a key of tombstone GC is of an unknown kind')
  return { rowKey, digest, expiry: { expiryMs: readExpiryMs(body), newest: kind === KIND.expiryOfNewest } }
}
