/** GET /v1/explain: where a key lives and what each replica holds. It shows the sizes of values, not the values. */
import { type ClockEntry, decodeClock } from '../../../kernel/index.js'
import type { Explained, ReplicaExplanation } from '../../../node/1-base/api/administration.js'
import { decodeRegister } from '../../../protocol/atomic/register.js'
import { isOfWriter } from '../../../protocol/documents/lives.js'
import { attributeFields } from '../../attribute-fields.js'
import { flag, TIMEOUT } from '../../parameter.js'
import { expiresAt, type Version, versionsOf } from '../../values.js'
import { bytesMember, NAMED_KEY } from '../representation.js'
import { defineRoute, inJson, sendJson } from '../route.js'
import { COUNT, FLAG, listOf, NamedSchema, object, project, TEXT, TIME } from '../schema.js'
import { storedBucketOf } from '../url.js'

const CLOCK_ENTRY = object({
  actor: TEXT,
  contiguous: COUNT,
  beyond: listOf({ ...listOf(COUNT), minItems: 2, maxItems: 2 }, 'Spans of counters beyond the first gap.'),
})

const DOTTED = new NamedSchema(
  'Dotted',
  object(
    {
      dot: object({ actor: { type: 'string', pattern: '^[0-9a-f]{28}$' }, counter: COUNT }),
      writtenAt: TIME,
    },
    {
      contentType: TEXT,
      valueBytes: COUNT,
      expiresAt: { ...TIME, description: 'An expired version is listed until it has left the disk.' },
      repeat: { ...FLAG, description: 'Readers see it as one with an equal version.' },
    },
  ),
)

const REGISTER = object(
  {
    promised: {
      ...COUNT,
      description: 'The highest ballot promised. Above accepted: a round is unfinished.',
    },
    accepted: { ...COUNT, description: 'The ballot at which the state was accepted.' },
  },
  { version: { ...COUNT, description: 'The version of the value, or of its deletion.' } },
)

const REPLICA = new NamedSchema(
  'Replica',
  object(
    {
      node: TEXT,
      name: TEXT,
      answer: { enum: ['ok', 'missing', 'unknown', 'timeout', 'down', 'refused'] },
      tookMs: { type: ['number', 'null'] },
      reason: { type: ['string', 'null'], description: 'Why there is no answer.' },
      hint: { ...FLAG, description: 'A hint: a copy that a fallback keeps for an owner that was down.' },
      incomplete: { ...FLAG, description: 'This replica may lack rows and does not count towards R.' },
      clock: listOf(CLOCK_ENTRY),
      versions: listOf(DOTTED),
      tombstones: listOf(DOTTED),
    },
    { atomic: REGISTER },
  ),
)

const EXPLAINED = new NamedSchema(
  'Explained',
  object(
    {
      hash: { type: 'string', pattern: '^[0-9a-f]{16}$' },
      partition: COUNT,
      preferenceList: listOf(object({ node: TEXT, name: TEXT, owner: FLAG }, { zone: TEXT })),
      replicas: listOf(REPLICA),
    },
    {
      ...NAMED_KEY,
      group: {
        ...TEXT,
        description: 'In a grouped bucket: the group of the key. `hash` is then that of the group.',
      },
      group64: { ...TEXT, description: 'The group in base64url, if it is no UTF-8.' },
    },
  ),
)

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

function clockEntryJson({ actor, contiguous, beyond }: ClockEntry): Record<string, unknown> {
  return { actor: hex(actor), contiguous, beyond: beyond.map(({ first, last }) => [first, last]) }
}

function siblingJson(sibling: Version): Record<string, unknown> {
  const dot = { actor: hex(sibling.dot.actor), counter: sibling.dot.counter }
  const writtenAt = new Date(sibling.wallMs).toISOString()
  if (sibling.tombstone) return { dot, writtenAt }
  const { contentType } = attributeFields(sibling)
  const repeat = sibling.isRepeat ? { repeat: true } : {}
  return {
    dot,
    writtenAt,
    expiresAt: expiresAt(sibling.expiryMs),
    contentType,
    valueBytes: sibling.value.length,
    ...repeat,
  }
}

function registerJson(object: Uint8Array | undefined): Record<string, unknown> {
  const { promised, accepted, state } = decodeRegister(object)
  return { promised, accepted, version: state?.version }
}

function replicaJson(replica: ReplicaExplanation, isAtomic: boolean): unknown {
  const { all, tombstones, clock } = versionsOf(replica.object)
  return project(REPLICA, {
    ...replica,
    node: replica.nodeId,
    clock: decodeClock(clock).filter(isOfWriter).map(clockEntryJson),
    versions: all.map(siblingJson),
    tombstones: tombstones.map(siblingJson),
    ...(isAtomic && replica.object !== undefined && { atomic: registerJson(replica.object) }),
  })
}

function explainedJson(
  bucket: Uint8Array,
  key: Uint8Array,
  explained: Explained,
  isAtomic: boolean,
): Record<string, unknown> {
  return {
    ...bytesMember('bucket', bucket),
    ...bytesMember('key', key),
    ...(explained.group && bytesMember('group', explained.group)),
    hash: explained.hash.toString(16).padStart(16, '0'),
    partition: explained.partition,
    preferenceList: explained.preferenceList.map(({ nodeId: node, ...rest }) => ({ node, ...rest })),
    replicas: explained.replicas.map((replica) => replicaJson(replica, isAtomic)),
  }
}

export const explainKey = defineRoute({
  method: 'GET',
  operation: 'explain',
  needs: 'read',
  summary: 'Where a key lives, and what each replica holds',
  query: { timeout: TIMEOUT, atomic: flag('true: the atomic key of this name.', false) },
  admits: true,
  answers: { 200: { description: 'Partition, preference list, replicas.', content: inJson(EXPLAINED) } },
  work({ exchange, bucket, key, query, sinceMs }) {
    const isAtomic = query.atomic
    const request = {
      bucket: storedBucketOf(exchange.target, isAtomic),
      key,
      deadlineMs: sinceMs + query.timeout,
    }
    exchange.ask<Explained>(
      (done) => exchange.server.database.explain(request, done),
      (explained) => sendJson(exchange, explainedJson(bucket, key, explained, isAtomic)),
    )
  },
})
