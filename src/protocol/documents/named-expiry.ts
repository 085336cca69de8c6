/**
 * Lets a change keep a document's expiry without undoing a concurrent one that names another.
 *
 * A version lists the changes that have named its expiry. They merge like the cells of a field: one goes if another version
 * has seen it and holds a newer one. Of those that stay, the latest expiry wins.
 *
 *     stored     named by A1: never
 *     change     named by A1: never               has not seen B1
 *     change     named by B1: ten minutes         has seen A1              shown: ten minutes
 *
 * A version that lists none has the expiry that the document began with, and yields to any that it has not seen.
 */
import { limits } from '../../common/limits.js'
import type { Sibling } from '../../kernel/index.js'
import { creatorsOf, hasMissedDelete } from './deletes/deletes.js'
import {
  type Document,
  type MarkedDot,
  markOf,
  type NamedExpiry,
  type Naming,
  NEVER_MS,
  termOf,
} from './document.js'
import { documentIn, documentsAmong } from './origins.js'
import { isMadeBy } from './replaces.js'
import { failedUpdatesOf, isSeenBy } from './updates/failed-updates.js'

const UNNAMED: NamedExpiry = { named: [], touchMs: 0, touchedUntilMs: 0 }

interface Version {
  readonly sibling: Sibling
  readonly document: Document
  readonly expiry: NamedExpiry
  readonly endMs: number
  /** Its namings, without those of exact updates that have failed. */
  readonly valid: readonly Naming[]
}

/** What is left of a version's expiry beside the other versions. */
interface Standing {
  readonly version: Version
  /** The versions that may have replaced its expiry. */
  readonly rivals: readonly Version[]
  readonly named: readonly Naming[]
  /** By a touch that the rivals have missed; 0 if there is none. */
  readonly touchedUntilMs: number
  readonly isWhole: boolean
}

/** The document after the latest change of `term` has named an expiry. */
export function withNamedExpiry(document: Document, term: number, endMs: number, write: MarkedDot): Document {
  const named = [{ term, number: termOf(document, term)!.seen, endMs, write }]
  return { ...document, expiry: { named, touchMs: document.expiry?.touchMs ?? 0, touchedUntilMs: 0 } }
}

/** The record for a write that replaces these versions and touches, and keeps their expiry. */
export function keptExpiry(
  siblings: readonly Sibling[],
  touches: readonly Sibling[],
): NamedExpiry | undefined {
  const standings = standingsOf(siblings)
  const all = standings.flatMap(({ named }) => named)
  const touchMs = Math.max(
    0,
    ...standings.map(({ version }) => version.expiry.touchMs),
    ...touches.map(({ wallMs }) => wallMs),
  )
  if (all.length === 0 && touchMs === 0) return undefined
  const named = all
    .filter((naming, at) => !isMadeBy(naming, all.slice(0, at)))
    .sort((a, b) => b.endMs - a.endMs)
    .slice(0, limits.documentNamings)
  const touchedUntilMs = Math.max(...standings.map((one) => one.touchedUntilMs), lastOf(touches))
  return { named, touchMs, touchedUntilMs }
}

/** For the versions whose expiry was replaced by an earlier one, by `markOf` their dots: that expiry. */
export function replacedEnds(siblings: readonly Sibling[], touches: readonly Sibling[]): Map<number, number> {
  const ends = new Map<number, number>()
  for (const versions of documentsAmong(siblings)) {
    const standings = standingsOf(versions.siblings)
    for (const { version, rivals, isWhole } of standings) {
      if (isWhole) continue
      const deciding = standings.filter((one) => one.version === version || rivals.includes(one.version))
      const namedMs = Math.max(...deciding.map(claimOf))
      const endMs = Math.max(namedMs, lastOf(touches))
      if (namedMs > 0 && endMs < version.endMs) ends.set(markOf(version.sibling.dot), endMs)
    }
  }
  return ends
}

function claimOf({ version, named, touchedUntilMs, isWhole }: Standing): number {
  return isWhole ? version.endMs : Math.max(touchedUntilMs, ...named.map(({ endMs }) => endMs))
}

function lastOf(touches: readonly Sibling[]): number {
  return Math.max(0, ...touches.map(({ expiryMs }) => expiryMs!))
}

function standingsOf(siblings: readonly Sibling[]): Standing[] {
  const stored = siblings.flatMap((sibling) => {
    const document = documentIn(sibling)
    return document === undefined ? [] : { sibling, document }
  })
  const documents = stored.map(({ document }) => document)
  const versions = stored.map(({ sibling, document }): Version => {
    const { expiry = UNNAMED } = document
    const failed = expiry.named.length === 0 ? [] : failedUpdatesOf(document, documents)
    const valid = expiry.named.filter((naming) => !isMadeBy(naming, failed))
    return { sibling, document, expiry, endMs: sibling.expiryMs ?? NEVER_MS, valid }
  })
  return versions.map((version) => {
    const { document, expiry, valid } = version
    const newer = versions.filter((other) => other !== version && hasNewerNaming(other, version))
    const named = valid.filter(
      (naming) =>
        !newer.some((other) => isSeenBy(other.document, naming, document) && !isMadeBy(naming, other.valid)),
    )
    const isTouchSeen = newer.some((other) => other.expiry.touchMs >= expiry.touchMs)
    return {
      version,
      rivals: valid.length < expiry.named.length ? versions.filter((other) => other !== version) : newer,
      named,
      touchedUntilMs: Math.max(isTouchSeen ? 0 : expiry.touchedUntilMs, touchOfPut(document, newer)),
      isWhole: expiry.named.length === 0 ? newer.length === 0 : named.length === expiry.named.length,
    }
  })
}

/** True if `other` is of the same life, and has an expiry that `own` has not seen. */
function hasNewerNaming(other: Version, { document: own }: Version): boolean {
  const { document, expiry, valid, endMs } = other
  // A failed update has replaced nothing.
  if (valid.length < expiry.named.length || valid.every((naming) => isSeenBy(own, naming, document)))
    return false
  const hasBegunAnew = own.begunMs >= endMs && (own.origin === 0 || own.origin !== document.origin)
  const [mine, theirs] = [creatorsOf(own), creatorsOf(document)]
  return !hasBegunAnew && !hasMissedDelete(theirs, mine) && !hasMissedDelete(mine, theirs)
}

/** The expiry that a touch gave the put which the document began from, if these others began from it before that. */
function touchOfPut({ puts }: Document, others: readonly Version[]): number {
  const touched = puts.filter(({ id, expiryMs, isRemoved }) => {
    const isEarlier = ({ document }: Version) =>
      document.puts.some((put) => put.id === id && put.expiryMs < expiryMs)
    return !isRemoved && expiryMs < NEVER_MS && others.length > 0 && others.every(isEarlier)
  })
  return Math.max(0, ...touched.map(({ expiryMs }) => expiryMs))
}
