/** What operators do with members and with the whole cluster: POST /v1/cluster/leave, remove, replace, weight, zone, split and copies, each told by a JSON object. */
import { MAX_WEIGHT, MAX_ZONE_BYTES, MIN_WEIGHT } from '../../kernel/index.js'
import { LABEL_PATTERN, limits } from '../../limits.js'
import type { Changed, ChangeRequest, ClusterChangeRequest } from '../../node/administration.js'
import { GIVEN_BY, givenBy, inJson, sendJson } from './json.js'
import { type Field, type Fields, field, jsonBody, optional, unchanged } from './json-body.js'
import { TIMEOUT } from './query.js'
import { control, type Route } from './route.js'
import { COUNT, type Json, Named, object } from './schema.js'

const MEMBER = {
  member: field<string>(
    { type: 'string', minLength: 1, description: 'Its name, or its id.' },
    'is the name or the id of a member',
  ),
}

const BY = field<string>(
  {
    type: 'string',
    pattern: LABEL_PATTERN,
    description: 'The name under which the new machine will join; no member has it.',
  },
  'is the name of the new machine: 1 to 64 letters, digits, dots, hyphens and underscores',
)

const FORCE = optional(
  field<boolean>(
    {
      type: 'boolean',
      description:
        'Do not ask the other members. If the member is only cut off, writes that its side acknowledged are lost.',
    },
    'is true or false',
  ),
)

export const WEIGHT = field<number>(
  { type: 'number', minimum: MIN_WEIGHT, maximum: MAX_WEIGHT },
  `is a number from ${MIN_WEIGHT} to ${MAX_WEIGHT}`,
)

export const ZONE = field<string>(
  { type: 'string', maxLength: MAX_ZONE_BYTES },
  `is a text of at most ${MAX_ZONE_BYTES} bytes`,
)

/** Which numbers there can be depends on the cluster, so the node says it: the bounds are only shown here. */
const { read: readWhole } = field<number>({ type: 'integer' }, 'is a whole number')

const PARTITIONS: Field<number> = {
  schema: { type: 'integer', minimum: 2, maximum: limits.partitions, description: 'A power of two.' },
  read: readWhole,
}

const COPIES: Field<number> = {
  schema: { type: 'integer', minimum: 1, maximum: limits.replicas },
  read(value, name) {
    if (value === undefined) throw unchanged('copies is the replication factor N that is wanted')
    return readWhole(value, name)
  },
}

const CHANGED = new Named(
  'Changed',
  object({
    recorded: { const: true },
    moving: COUNT,
    q: { ...COUNT, description: 'Partitions from now on.' },
    n: {
      ...COUNT,
      description:
        'The replication factor from now on. With fewer members than that each of them holds every key.',
    },
  }),
)

interface Change {
  readonly kind: (ChangeRequest | ClusterChangeRequest)['kind']
  readonly summary: string
  readonly description: string
  /** Of the body. */
  readonly schema: string
  readonly example: Json
  readonly fields: Fields
}

/** Has the change recorded that a body asks for. */
function change({ kind, summary, description, schema, example, fields }: Change): Route {
  const ofMember = 'member' in fields
  return control({
    method: 'POST',
    operation: 'cluster',
    needs: 'admin',
    summary,
    description: `${description} Answered once this node has it on its disk; the others hear of it at once, and rows move afterwards.`,
    query: { timeout: TIMEOUT },
    body: jsonBody({
      name: schema,
      what: 'A change',
      example,
      fields,
      surplus: (name) =>
        ofMember ? `${kind} takes no ${name}` : `${Object.keys(fields)} is all that is taken, not ${name}`,
    }),
    admits: true,
    answers: {
      200: {
        description: 'Recorded. `moving`: partitions that are on their way to other owners.',
        headers: GIVEN_BY,
        content: inJson(CHANGED),
      },
    },
    errors: 'force' in fields ? ['NOT_FOUND', 'QUORUM_UNMET'] : ['NOT_FOUND'],
    work({ exchange, query, body, sinceMs }) {
      // The fields of each kind are those of its request.
      const request = { kind, ...body, deadlineMs: sinceMs + query.timeout } as ChangeRequest
      exchange.ask<Changed>(
        (done) => exchange.edge.database.change(request, done),
        ({ moving, partitions, copies }) =>
          sendJson(exchange, { recorded: true, moving, q: partitions, n: copies }, givenBy(exchange)),
      )
    },
  })
}

export const leave = change({
  kind: 'leave',
  summary: 'A member leaves',
  description: 'Its partitions are transferred to other members, and it stops by itself.',
  schema: 'MemberNamed',
  example: { member: 'n2' },
  fields: MEMBER,
})

export const remove = change({
  kind: 'remove',
  summary: 'A dead member is removed, for ever',
  description: 'Refused while any member reaches it, and unless a majority of the members takes part.',
  schema: 'MemberRemoved',
  example: { member: 'n2' },
  fields: { ...MEMBER, force: FORCE },
})

export const replace = change({
  kind: 'replace',
  summary: 'The place of a dead member is given to a machine that is to come',
  description:
    'A machine that joins under the name `by` owns what the dead member owned. Refused like a removal, and where `by` is a member already.',
  schema: 'MemberReplaced',
  example: { member: 'n2', by: 'n4' },
  fields: { ...MEMBER, by: BY, force: FORCE },
})

export const weight = change({
  kind: 'weight',
  summary: 'A member gets another weight',
  description: 'Its share of the data.',
  schema: 'MemberWeight',
  example: { member: 'n2', weight: 2 },
  fields: { ...MEMBER, weight: WEIGHT },
})

export const zone = change({
  kind: 'zone',
  summary: 'A member gets another zone',
  description: 'Replicas are spread over zones.',
  schema: 'MemberZone',
  example: { member: 'n2', zone: 'a' },
  fields: { ...MEMBER, zone: ZONE },
})

export const split = change({
  kind: 'split',
  summary: 'There are more partitions',
  description:
    'Each becomes several, which its owners own: no row moves, and no request fails. Without a number there are twice as many.',
  schema: 'ClusterSplit',
  example: { partitions: 1024 },
  fields: { partitions: optional(PARTITIONS) },
})

export const copies = change({
  kind: 'copies',
  summary: 'Another replication factor, N',
  description: 'Owners are added and filled, or removed and cleaned up; quorums follow.',
  schema: 'ClusterCopies',
  example: { copies: 5 },
  fields: { copies: COPIES },
})
