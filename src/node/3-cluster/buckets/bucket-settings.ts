/**
 * Sets bucket properties: the defaults for requests to a bucket. A change is done once it is on this node's disk.
 * Connected members learn of it at once, the others when they return.
 *
 * One register holds all properties of a bucket, so a change copies those that it keeps. A node that is out of touch
 * would copy old ones, and refuses such a change.
 */

import { limits } from '../../../common/limits.js'
import { bucketProperties } from '../../../protocol/buckets/buckets.js'
import { countSettings } from '../../../protocol/buckets/dropped-buckets.js'
import type { BucketProperties } from '../../../protocol/buckets/register.js'
import type { QuorumChoice } from '../../../protocol/coordinator/quorum.js'
import { bucketText, type Membership, propertiesOf } from '../../../protocol/membership/membership.js'
import type { ClusterState } from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { BucketRequest, BucketSet, BucketView } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { Service } from '../../1-base/service.js'
import { Waits } from '../../1-base/waits.js'
import type { Peers } from '../../2-local/peers/peers.js'

interface Waiting {
  readonly bucket: string
  readonly stamp: number
  readonly deadlineMs: number
  readonly done: (outcome: BucketSet | Failure) => void
}

const NOT_SAVED = 'The setting was not written here in time; it may still be.'
const OUT_OF_TOUCH: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message:
    'This node has heard from too few members to know the properties that are not named; nothing was changed. Ask another node, or name all of r, w, sloppy, resolve and ttlSeconds, with null for a default.',
}
const UNSET: BucketProperties = { r: undefined, w: undefined, sloppy: undefined }

export class BucketSettings implements Service {
  readonly waits = new Waits<Waiting>(({ done }) =>
    done({ status: 'error', code: 'TIMEOUT', message: NOT_SAVED }),
  )
  readonly #membership: Membership
  readonly #peers: Pick<Peers, 'isConnected'>
  readonly #set: (bucket: string, properties: BucketProperties | undefined) => number

  /** `set` makes the change and returns its stamp. */
  constructor(
    membership: Membership,
    peers: Pick<Peers, 'isConnected'>,
    set: (bucket: string, properties: BucketProperties | undefined) => number,
  ) {
    this.#membership = membership
    this.#peers = peers
    this.#set = set
  }

  view(bucket: Uint8Array): BucketView {
    const { r, w, sloppy, ...expiry } = propertiesOf(this.#membership, bucket) ?? UNSET
    return { r: r ?? 'quorum', w: w ?? 'quorum', sloppy: sloppy ?? true, ...expiry }
  }

  put({ bucket, properties, kept = [], deadlineMs }: BucketRequest, done: Waiting['done']): void {
    const { latest, ring } = this.#membership
    const { buckets } = latest
    const { copies } = ring.table
    const name = bucketText(bucket)
    if (exceeds(properties?.r, copies) || exceeds(properties?.w, copies)) return done(tooMany(copies))
    const known = buckets.some((register) => register.bucket === name)
    if (properties === undefined && !known) return done({ status: 'ok' })
    const full = known ? undefined : whyFull(latest)
    if (full !== undefined) return done(full)
    if (this.waits.all.length >= limits.bucketChanges) return done({ status: 'error', code: 'OVERLOADED' })
    if (kept.length > 0 && !this.#isInTouch) return done(OUT_OF_TOUCH)
    const before = Object.entries(bucketProperties(buckets).get(name) ?? {})
    const staying = Object.fromEntries(before.filter(([one]) => kept.includes(one as keyof BucketView)))
    const stamp = this.#set(name, properties && { ...UNSET, ...staying, ...properties })
    this.waits.add({ bucket: name, stamp, deadlineMs, done })
  }

  /** Half is enough, so that either of two members can do without the other. */
  get #isInTouch(): boolean {
    const { confirmed, ring, state, self } = this.#membership
    const { hosts } = ring.table
    const reached = hosts.filter((id) => id === hostOf(state, self) || this.#peers.isConnected(id))
    return confirmed && 2 * reached.length >= hosts.length
  }

  /** Answers the changes that the newly adopted state contains. */
  adopted(): void {
    for (const { done } of this.waits.take((one) => this.#isAdopted(one))) done({ status: 'ok' })
  }

  #isAdopted({ bucket, stamp }: Waiting): boolean {
    return this.#membership.state.buckets.some((one) => one.bucket === bucket && one.stamp >= stamp)
  }
}

function exceeds(choice: QuorumChoice | undefined, n: number): boolean {
  return typeof choice === 'number' && choice > n
}

function tooMany(n: number): Failure {
  const message = `r and w are 1 to ${n}, or one, quorum, all or local, and w may be zones; nothing was changed.`
  return { status: 'error', code: 'BAD_PARAM', message, numbers: { n } }
}

/** Undefined if there is room for the properties of another bucket. */
function whyFull(state: ClusterState): Failure | undefined {
  const { live, dropped } = countSettings(state.buckets)
  if (live + dropped < limits.buckets) return undefined
  const numbers = { limit: limits.buckets }
  const limit = `A cluster keeps properties for at most ${limits.buckets} buckets`
  if (live >= limits.buckets) {
    const message = `${limit}, and one with local or zones counts twice; nothing was changed.`
    return { status: 'error', code: 'BAD_PARAM', message, numbers }
  }
  const message = `${limit}. ${dropped} of them were dropped, and are freed seconds after every member is up; nothing was changed.`
  return { status: 'error', code: 'NOT_READY', message, numbers }
}
