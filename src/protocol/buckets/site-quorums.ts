/**
 * Stores `local` and `zones` as properties of a bucket, in a form that 0.2.0 can read and gossip.
 *
 * The bucket's own register holds a stand-in that promises no less: `quorum` for `local`, `all` for `zones`. A second
 * register under a reserved name says which words they stand for. It counts only while both have the same stamp and
 * author, so any later setting by any build ends it.
 */
import { latin1 } from '../../common/encoding/bytes.js'
import { digestOf } from '../../kernel/index.js'
import { atomicBucket } from '../atomic/key-space.js'
import { isSiteQuorum, type QuorumChoice } from '../coordinator/quorum.js'
import type { BucketProperties, BucketRegister } from './buckets.js'

const PREFIX = latin1(atomicBucket(Buffer.from('sites ')))
/** The site quorums, indexed by the number that the second register stores. */
const WORDS = [undefined, 'local', 'zones'] as const

/**
 * The quorum to store for builds without site quorums: `quorum` for `local`, `all` for `zones`, and any other
 * unchanged.
 */
export function standIn(choice: QuorumChoice | undefined): QuorumChoice | undefined {
  return choice === 'local' ? 'quorum' : choice === 'zones' ? 'all' : choice
}

/** The registers that record a setting. `known` are the present ones. */
export function storedRegisters(setting: BucketRegister, known: readonly BucketRegister[]): BucketRegister[] {
  const { properties } = setting
  const bucket = secondName(setting.bucket)
  if (properties === undefined || !(isSiteQuorum(properties.r) || isSiteQuorum(properties.w))) {
    const hadWords = known.some((one) => one.bucket === bucket && one.properties !== undefined)
    return hadWords ? [setting, { ...setting, bucket, properties: undefined }] : [setting]
  }
  const { r, w } = properties
  return [
    { ...setting, properties: { ...properties, r: standIn(r), w: standIn(w) } },
    { ...setting, bucket, properties: { r: numberOf(r), w: numberOf(w), sloppy: undefined } },
  ]
}

export function isSecond({ bucket }: BucketRegister): boolean {
  return bucket.startsWith(PREFIX)
}

/** The inverse of `storedRegisters`: the settings, without the second registers. */
export function settingsIn(registers: readonly BucketRegister[]): readonly BucketRegister[] {
  const seconds = new Map(registers.filter(isSecond).map((one) => [one.bucket, one]))
  if (seconds.size === 0) return registers
  // Saves hashing the names of most buckets.
  const authors = new Set([...seconds.values()].map(({ stamp, author }) => `${stamp} ${author}`))
  return registers.flatMap((own) => {
    if (isSecond(own)) return []
    if (!own.properties || !authors.has(`${own.stamp} ${own.author}`)) return own
    const second = seconds.get(secondName(own.bucket))
    if (!second?.properties || second.stamp !== own.stamp || second.author !== own.author) return own
    const [r, w] = [wordOf(second.properties, 'r'), wordOf(second.properties, 'w')]
    return { ...own, properties: { ...own.properties, r: r ?? own.properties.r, w: w ?? own.properties.w } }
  })
}

/** A bucket's name may be as long as a register's, so it is hashed. */
function secondName(bucket: string): string {
  return PREFIX + latin1(digestOf(Buffer.from(bucket, 'latin1')))
}

function numberOf(choice: QuorumChoice | undefined): number | undefined {
  return isSiteQuorum(choice) ? WORDS.indexOf(choice) : undefined
}

function wordOf(second: BucketProperties, name: 'r' | 'w'): QuorumChoice | undefined {
  return WORDS[Number(second[name])]
}
