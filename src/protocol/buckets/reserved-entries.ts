/**
 * Cluster state that is stored and gossiped among the bucket registers, under names that no client can use. Only this
 * file knows how. Directories hold these bytes and members compare digests of them, so they cannot change
 * (test/vectors/reserved-entries.json).
 *
 *     name             stamp                            author                  properties
 *     floor            the floor of atomic keys         the member              dropped
 *     transactions     1                                zeros                   dropped
 *     ballots          blocks below the ceiling         zeros                   dropped
 *     ballot era       a counter                        zeros                   dropped
 *     groups           the stage, plus the kept marks   zeros                   dropped
 *     before groups    1                                zeros                   dropped
 *     ungrouped NAME   1 if found, 2 if kept            zeros                   dropped
 *     backup           a counter                        end, overdue seconds    dropped
 *     restored         a counter                        cluster id, time        dropped
 *     horizon          the horizon                      all f                   dropped
 *     sites DIGEST     that of the bucket's register    the same                r and w: 1 is local, 2 is zones
 *
 * Entries merge like any register: the higher stamp wins. So a value in a stamp is a gossiped maximum. The functions
 * named `…Entry` make an entry, which the caller merges into its state.
 */
import { ATOMIC_PREFIX } from '../../common/atomic-prefix.js'
import { latin1 } from '../../common/encoding/bytes.js'
import { digestOf } from '../../kernel/index.js'
import { isSiteQuorum, type QuorumChoice } from '../coordinator/quorum.js'
import type { BucketRegister } from './register.js'

type Registers = readonly BucketRegister[]

/** No client can name a bucket that has this prefix and is longer. */
const RESERVED = latin1(ATOMIC_PREFIX)
const FLOOR = `${RESERVED}floor`
const TRANSACTIONS = `${RESERVED}transactions`
const BALLOTS = `${RESERVED}ballots`
const BALLOT_ERA = `${RESERVED}ballot era`
const GROUPS = `${RESERVED}groups`
const BEFORE_GROUPS = `${RESERVED}before groups`
const UNGROUPED = `${RESERVED}ungrouped `
const BACKUP = `${RESERVED}backup`
const RESTORED = `${RESERVED}restored`
const HORIZON = `${RESERVED}horizon`
const SITES = `${RESERVED}sites `

/** The same on every member, so that equal entries are equal bytes. */
const NO_AUTHOR = '0'.repeat(32)

/** True for a register that holds properties of a bucket: its own, or the entry with its site quorums. */
export function isSetting({ bucket }: BucketRegister): boolean {
  return !bucket.startsWith(RESERVED) || bucket === RESERVED || bucket.startsWith(SITES)
}

/** False if `registers` have this entry's value already, or a higher one. */
export function raises(registers: Registers, { bucket, stamp }: BucketRegister): boolean {
  return stamp > stampOf(registers, bucket)
}

function entry(bucket: string, stamp: number, author: string): BucketRegister {
  return { bucket, stamp, author, properties: undefined }
}

/** Reserved names sort after all text, so the search starts at the end. */
function find(registers: Registers, name: string): BucketRegister | undefined {
  return registers.findLast(({ bucket }) => bucket === name)
}

function stampOf(registers: Registers, name: string): number {
  return find(registers, name)?.stamp ?? 0
}

// The floor of atomic keys (atomic/floor.ts)

/** 0 if the cluster has never used atomic keys. */
export function floorIn(registers: Registers): number {
  return stampOf(registers, FLOOR)
}

export function floorEntry(floor: number, author: string): BucketRegister {
  return entry(FLOOR, floor, author)
}

// The first use of transactions (transactions/first-use.ts)

export function transactionsIn(registers: Registers): boolean {
  return stampOf(registers, TRANSACTIONS) > 0
}

export function transactionsEntry(): BucketRegister {
  return entry(TRANSACTIONS, 1, NO_AUTHOR)
}

// The ballots of exact updates (updates/ballots.ts)

export function ballotBlocksIn(registers: Registers): number {
  return stampOf(registers, BALLOTS)
}

export function ballotBlocksEntry(blocks: number): BucketRegister {
  return entry(BALLOTS, blocks, NO_AUTHOR)
}

export function ballotEraIn(registers: Registers): number {
  return stampOf(registers, BALLOT_ERA)
}

export function ballotEraEntry(era: number): BucketRegister {
  return entry(BALLOT_ERA, era, NO_AUTHOR)
}

// Placement by group (groups/layout.ts)

export const Stage = { UNUSED: 0, CLOSED: 1, SEALED: 2, IN_USE: 3 } as const

/** The mark of a bucket that is not placed by group, despite its name. */
export interface Mark {
  /** From `markName`. */
  readonly name: string
  readonly isKept: boolean
}

const [FOUND, KEPT] = [1, 2]
const MARKED_BYTES = 236

/** `keptMarks` is 0 before IN_USE. */
export function stageIn(registers: Registers): { stage: number; keptMarks: number } {
  const stamp = stampOf(registers, GROUPS)
  const stage = Math.min(stamp, Stage.IN_USE)
  return { stage, keptMarks: stamp - stage }
}

/** Only IN_USE takes `keptMarks`. */
export function stageEntry(stage: number, keptMarks = 0): BucketRegister {
  return entry(GROUPS, stage + keptMarks, NO_AUTHOR)
}

/** True if a member has recorded that a release without groups was in the cluster. */
export function earlierReleaseIn(registers: Registers): boolean {
  return stampOf(registers, BEFORE_GROUPS) > 0
}

export function earlierReleaseEntry(): BucketRegister {
  return entry(BEFORE_GROUPS, 1, NO_AUTHOR)
}

/** As much of a bucket's stored name as fits a mark, in latin1. Longer names that begin alike share one. */
export function markName(bucket: Uint8Array): string {
  return latin1(bucket).slice(0, MARKED_BYTES)
}

export function marksIn(registers: Registers): readonly Mark[] {
  return registers
    .filter(({ bucket }) => bucket.startsWith(UNGROUPED))
    .map(({ bucket, stamp }) => ({ name: bucket.slice(UNGROUPED.length), isKept: stamp === KEPT }))
}

export function markEntry({ name, isKept }: Mark): BucketRegister {
  return entry(UNGROUPED + name, isKept ? KEPT : FOUND, NO_AUTHOR)
}

// The last backup and restore (backups/last-backup.ts)

export interface BackupRecord {
  readonly endedMs: number
  readonly overdueSeconds: number
}

export interface RestoreRecord {
  /** The id of the cluster that was backed up. Only its first 16 digits are stored. */
  readonly cluster: string
  readonly atMs: number
}

/** An author has 32 hex digits: room for two values. */
const DIGITS = 16

export function backupIn(registers: Registers): BackupRecord | undefined {
  const author = find(registers, BACKUP)?.author
  if (author === undefined) return undefined
  return { endedMs: fromHex(author.slice(0, DIGITS)), overdueSeconds: fromHex(author.slice(DIGITS)) }
}

/** Replaces the record in `known`, even if that has a later time. */
export function backupEntry(known: Registers, { endedMs, overdueSeconds }: BackupRecord): BucketRegister {
  return entry(BACKUP, stampOf(known, BACKUP) + 1, toHex(endedMs) + toHex(overdueSeconds))
}

export function restoreIn(registers: Registers): RestoreRecord | undefined {
  const author = find(registers, RESTORED)?.author
  if (author === undefined) return undefined
  return { cluster: author.slice(0, DIGITS), atMs: fromHex(author.slice(DIGITS)) }
}

export function restoreEntry(known: Registers, { cluster, atMs }: RestoreRecord): BucketRegister {
  return entry(RESTORED, stampOf(known, RESTORED) + 1, cluster.slice(0, DIGITS) + toHex(atMs))
}

/** True if `registers` have the backup and restore records of `other`, or later ones. */
export function hasBackupRecordsOf(registers: Registers, other: Registers): boolean {
  return [BACKUP, RESTORED].every((name) => stampOf(registers, name) >= stampOf(other, name))
}

function toHex(number: number): string {
  return Math.max(0, Math.floor(number)).toString(16).padStart(DIGITS, '0')
}

function fromHex(digits: string): number {
  return Number.parseInt(digits, 16)
}

// The horizon, which ends all settings up to a stamp (dropped-buckets.ts)

/** The author of the horizon and of the settings that were issued again with it. It wins against every member. */
export const HORIZON_AUTHOR = 'f'.repeat(32)

/** 0 if nothing was ever freed. */
export function horizonOf(registers: Registers): number {
  return stampOf(registers, HORIZON)
}

export function horizonEntry(horizon: number): BucketRegister {
  return entry(HORIZON, horizon, HORIZON_AUTHOR)
}

// The site quorums `local` and `zones`
//
// A bucket's own register has no code for them. It holds a stand-in that promises no less: `quorum` for `local`, `all`
// for `zones`. An entry says which words they stand for. It counts only while both have the same stamp and author, so
// any later setting ends it.

/** The site quorums, indexed by the number that the entry stores. */
const WORDS = [undefined, 'local', 'zones'] as const

/** The registers that record a setting. `known` are the present ones. */
export function storedRegisters(setting: BucketRegister, known: Registers): BucketRegister[] {
  const { properties } = setting
  const bucket = sitesName(setting.bucket)
  if (properties === undefined || !(isSiteQuorum(properties.r) || isSiteQuorum(properties.w))) {
    const hadWords = find(known, bucket)?.properties !== undefined
    return hadWords ? [setting, entry(bucket, setting.stamp, setting.author)] : [setting]
  }
  const { r, w } = properties
  return [
    { ...setting, properties: { ...properties, r: standIn(r), w: standIn(w) } },
    { ...setting, bucket, properties: { r: numberOf(r), w: numberOf(w), sloppy: undefined } },
  ]
}

/** The inverse of `storedRegisters`: the registers with their site quorums, and without the entries for those. */
export function settingsIn(registers: Registers): Registers {
  const isSites = ({ bucket }: BucketRegister) => bucket.startsWith(SITES)
  const entries = new Map(registers.filter(isSites).map((one) => [one.bucket, one]))
  if (entries.size === 0) return registers
  // Saves hashing the names of most buckets.
  const authors = new Set([...entries.values()].map(({ stamp, author }) => `${stamp} ${author}`))
  return registers.flatMap((own) => {
    if (isSites(own)) return []
    if (!own.properties || !authors.has(`${own.stamp} ${own.author}`)) return own
    const sites = entries.get(sitesName(own.bucket))
    if (!sites?.properties || sites.stamp !== own.stamp || sites.author !== own.author) return own
    const [r, w] = [WORDS[Number(sites.properties.r)], WORDS[Number(sites.properties.w)]]
    return { ...own, properties: { ...own.properties, r: r ?? own.properties.r, w: w ?? own.properties.w } }
  })
}

/** A bucket's name may be as long as a register's, so it is hashed. */
function sitesName(bucket: string): string {
  return SITES + latin1(digestOf(Buffer.from(bucket, 'latin1')))
}

function standIn(choice: QuorumChoice | undefined): QuorumChoice | undefined {
  return choice === 'local' ? 'quorum' : choice === 'zones' ? 'all' : choice
}

function numberOf(choice: QuorumChoice | undefined): number | undefined {
  return isSiteQuorum(choice) ? WORDS.indexOf(choice) : undefined
}
