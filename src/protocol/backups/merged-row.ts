/**
 * What a restore makes of a backup's row and the cluster's. Mostly that is their join. But ballots (updates/ballots.ts) order
 * the updates of one history, and after a revert the backup has another:
 *
 *     snapshot   monday      B:1   clock { B: 1    A: 1 }
 *     backup     wednesday   B:3   clock { B: 1…3  A: 1…3 }        a join would drop thursday as a failed update
 *     cluster    thursday    B:2   clock { B: 1…2  A: 1  C: 1 }
 *
 * So a restore goes by the other dots. Each update leaves one of its node in the clock, and those tell what a row has really
 * seen. If the ballots say otherwise, they are left out, and the backup's update comes back as a sibling.
 */
import {
  clockIn,
  clockOf,
  coveredBy,
  coversContext,
  type Dot,
  decodeObject,
  EMPTY_CLOCK,
  emptyObject,
  highestCounter,
  joinObjects,
  KernelError,
  type Sibling,
  type SiblingEdit,
  withEdits,
} from '../../kernel/index.js'
import { isOfWriter } from '../documents/lives.js'
import { documentIn } from '../documents/origins.js'
import { hidesUpdate, recordsDelete, restoredVersions } from '../documents/updates/restored.js'
import { isBallotActor, isSameDot, restoredDotOf } from '../updates/ballots.js'

/** The cluster that a row is restored into. */
export interface Updating {
  /** That of its next update. */
  readonly actor: Uint8Array
  /** False if it has had no exact update. */
  readonly hasBallots: boolean
}

class Row {
  readonly object: Uint8Array
  readonly clock: Uint8Array
  readonly siblings: readonly Sibling[]
  /** The versions that have a ballot for their dot. */
  readonly updates: readonly Sibling[]

  constructor(object: Uint8Array) {
    const { clock, siblings } = decodeObject(object)
    this.object = object
    this.clock = clock
    this.siblings = siblings
    this.updates = siblings.filter(({ dot }) => isBallotActor(dot.actor))
  }

  /** Two histories may have used one ballot, and a restored version has another actor. */
  holds({ dot, wallMs }: Sibling): boolean {
    return this.siblings.some((own) => own.dot.counter === dot.counter && own.wallMs === wallMs)
  }

  /** True if this row has seen all dots of nodes that are in the other's clock and not of its siblings. */
  knowsPastOf(other: Row): boolean {
    const writers = clockIn(other.clock).filter((entry) => isOfWriter(entry) && !isBallotActor(entry.actor))
    const known = clockOf(dotsOf(other.siblings), clockIn(this.clock))
    return coversContext(emptyObject(known), clockOf([], writers)) === 1
  }

  /** The updates of the other row that this one has replaced. Where pruning has left no past, only the ballot tells. */
  replaced(other: Row): Sibling[] {
    const gone = other.updates.filter((version) => !this.holds(version))
    if (gone.length === 0 || !this.knowsPastOf(other)) return []
    return NO_ROW.knowsPastOf(other) ? coveredBy(this.clock, gone) : gone
  }

  isOlderThan({ wallMs }: Sibling): boolean {
    return this.siblings.length > 0 && this.siblings.every((own) => own.wallMs < wallMs)
  }
}

const NO_ROW = new Row(emptyObject(EMPTY_CLOCK))

function dotsOf(siblings: readonly Sibling[]): Dot[] {
  return siblings.map(({ dot }) => dot)
}

/** False if joining this row with any other keeps all updates, so that the owners need not be read. */
export function mayUndoUpdates(saved: Uint8Array, { hasBallots }: Updating): boolean {
  const { clock, siblings } = decodeObject(saved)
  if (clockIn(clock).some(({ actor }) => isBallotActor(actor))) return true
  return siblings.some((sibling) => {
    const document = documentIn(sibling)
    return document !== undefined && (hasBallots || recordsDelete(document))
  })
}

/** The key's object after a restore. Undefined if one of the two is malformed. Readers see the same without `cluster`. */
export function mergedRow(
  saved: Uint8Array,
  present: Uint8Array | undefined,
  cluster?: Updating,
): Uint8Array | undefined {
  const joined = joinObjects(present ?? NO_ROW.object, saved)
  if (joined === undefined) return undefined
  try {
    return merged(new Row(saved), present === undefined ? NO_ROW : new Row(present), joined, cluster)
  } catch (error) {
    // A client may put any bytes under the type of documents.
    if (error instanceof KernelError) return joined
    throw error
  }
}

function merged(saved: Row, present: Row, joined: Uint8Array, cluster: Updating | undefined): Uint8Array {
  const known = [
    ...present.replaced(saved),
    ...saved.updates.filter((version) => present.holds(version)),
    ...coveredBy(present.clock, saved.siblings).filter(({ dot }) => !isBallotActor(dot.actor)),
  ]
  const news = saved.siblings.filter((version) => !known.includes(version))
  const later = present.siblings.filter((version) => saved.isOlderThan(version))
  // Dots can mislead after pruning, so time has a veto.
  const mayReplace = news.length > 0 || saved.siblings.length === 0
  const replaced = mayReplace ? saved.replaced(present).filter((version) => !later.includes(version)) : []
  // Nothing is left for the backup's ballots to be compared with.
  const isSoleHistory = cluster?.hasBallots === false && coversContext(saved.object, present.clock) === 1
  const edits = isSoleHistory
    ? new Map<Sibling, SiblingEdit>()
    : restoredVersions(news, present.siblings, { later, knowsPast: present.knowsPastOf(saved) })

  const updates = [
    ...present.updates.filter((version) => !replaced.includes(version)),
    ...saved.updates.filter((version) => news.includes(version)),
  ]
  const plain = new Row(joined)
  // An update that is under way may have a lower ballot than the backup.
  const outbids =
    cluster && highestCounter(saved.clock, cluster.actor) > highestCounter(present.clock, cluster.actor)
  const isJoinRight = plain.updates.length === updates.length && updates.every((one) => plain.holds(one))
  const object =
    isJoinRight && !outbids && edits.size === 0
      ? joined
      : joinObjects(present.object, withoutBallots(saved, known, edits, replaced))!
  return news.length > 0 && hidesUpdate(decodeObject(object).siblings, later, news) ? present.object : object
}

/** The backup's object without its ballots. Its updates and the versions that were edited get dots of their own. */
function withoutBallots(
  { object, clock, siblings }: Row,
  known: readonly Sibling[],
  edits: ReadonlyMap<Sibling, SiblingEdit>,
  replaced: readonly Sibling[],
): Uint8Array {
  const renamed = siblings.filter((version) => isBallotActor(version.dot.actor) || edits.has(version))
  const restored = renamed.filter((version) => !known.includes(version)).map(restoredDotOf)
  const entries = [
    ...clockIn(clock).filter(({ actor }) => !isBallotActor(actor)),
    ...restored.map(({ actor, counter }) => ({ actor, contiguous: counter, beyond: [] })),
  ]
  return withEdits(object, clockOf(dotsOf(replaced), entries), ({ dot }) => {
    const version = renamed.find((sibling) => isSameDot(sibling.dot, dot))
    if (version === undefined) return {}
    return known.includes(version) ? undefined : { ...edits.get(version), dot: restoredDotOf(version) }
  })
}
