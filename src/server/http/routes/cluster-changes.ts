/** POST /v1/cluster/leave, remove, replace, weight, zone, split, copies, repair and acknowledge-loss, and GET /v1/cluster/plan. */

import { LABEL_PATTERN, LABEL_RULE, limits } from '../../../common/limits.js'
import { LOSS_FORECAST, PLAN, type PlanJson } from '../../../common/status/cluster-json.js'
import { MAX_WEIGHT, MIN_WEIGHT } from '../../../kernel/index.js'
import type {
  Changed,
  ChangeRequest,
  ClusterChangeRequest,
  LossAcknowledged,
  Planned,
  PlanRequest,
  Repaired,
} from '../../../node/1-base/api/administration.js'
import {
  badParameter,
  number,
  type Parameter,
  MEMBER as PROCESS,
  type Texts,
  TIMEOUT,
  word,
} from '../../parameter.js'
import {
  badBody,
  defineRoute,
  type Field,
  type Fields,
  field,
  inJson,
  jsonBody,
  MEMBER_HEADER,
  memberHeader,
  optional,
  type Route,
  sendJson,
  WARNING_HEADER,
  warningHeader,
} from '../route.js'
import { COUNT, type Json, NamedSchema, object, project } from '../schema.js'
import { decodePercent, queryComponent } from '../url.js'

const MEMBER = {
  member: field<string>(
    { type: 'string', minLength: 1, description: "The member's name or id." },
    'is the name or the id of a member',
  ),
}

const BY = field<string>(
  {
    type: 'string',
    pattern: LABEL_PATTERN,
    description: 'The name under which the new machine will join; no member has it.',
  },
  `is the name of the new machine: ${LABEL_RULE}`,
)

const toggle = (description: string) =>
  optional(field<boolean>({ type: 'boolean', description }, 'is true or false'))

const FORCE = toggle(
  'Do not ask the other members. If the member is only cut off, writes that its side acknowledged are lost. Atomic keys that lose the majority of their owners lose their guarantees.',
)
const FORCE_FIT = toggle(
  'Begin even if a member lacks the room for what it would receive. The move then stands still until there is room.',
)
const LOSE_DATA = toggle(
  'Go ahead although the member has, or may have, the last copy of partitions. Only a backup brings their keys back.',
)
const ONE_COPY = toggle('Go ahead although a single member remains, so that each write is on one disk only.')
const CANCEL = toggle('Take back a leave that has not ended.')

const BASIS = optional(
  field<string>(
    {
      type: 'string',
      pattern: '^[0-9a-f]{16}$',
      description:
        'The `basis` of a plan. If the cluster has changed since, the request is refused with the reason `plan-outdated`. So it is safe to repeat.',
    },
    'is the 16 hex digits that a plan gives',
  ),
)

export const WEIGHT = field<number>(
  { type: 'number', minimum: MIN_WEIGHT, maximum: MAX_WEIGHT },
  `is a number from ${MIN_WEIGHT} to ${MAX_WEIGHT}`,
)

export const ZONE = field<string>(
  { type: 'string', maxLength: limits.zoneBytes, pattern: '^[^\\x00-\\x1f\\x7f-\\x9f]*$' },
  `is a text of at most ${limits.zoneBytes} bytes, without control characters`,
)

/** The valid range depends on the cluster, so the node checks it. The schemas below only document bounds. */
const { read: readInteger } = field<number>({ type: 'integer' }, 'is a whole number')

const PARTITIONS: Field<number> = {
  schema: { type: 'integer', minimum: 2, maximum: limits.partitions, description: 'A power of two.' },
  read: readInteger,
}

const COPIES: Field<number> = {
  schema: { type: 'integer', minimum: 1, maximum: limits.replicas },
  read(value, name) {
    if (value === undefined) throw badBody('copies is the replication factor N that is wanted')
    return readInteger(value, name)
  },
}

const CHANGED = new NamedSchema(
  'Changed',
  object(
    {
      recorded: { const: true },
      moving: COUNT,
      q: { ...COUNT, description: 'Partitions from now on.' },
      n: {
        ...COUNT,
        description:
          'The replication factor from now on. With fewer members than that each of them holds every key.',
      },
    },
    { loss: LOSS_FORECAST, warning: { type: 'string', description: 'As the header `Rotunda-Warning`.' } },
  ),
)

interface Change {
  readonly kind: (ChangeRequest | ClusterChangeRequest)['kind']
  readonly summary: string
  readonly description: string
  /** The name of the body's schema. */
  readonly schema: string
  readonly example: Json
  readonly fields: Fields
}

/** Makes the route for one kind of change. */
function change({ kind, summary, description, schema, example, fields }: Change): Route {
  const ofMember = 'member' in fields
  return defineRoute({
    method: 'POST',
    operation: 'cluster',
    needs: 'admin',
    summary,
    description: `${description} The node answers once a second member has the change on its disk too. Rows move afterwards.`,
    query: { timeout: TIMEOUT },
    body: jsonBody({
      name: schema,
      what: 'A change',
      example,
      fields: { ...fields, basis: BASIS },
      surplus: (name) =>
        ofMember
          ? `${kind} takes no ${name}`
          : `This request takes only ${Object.keys(fields).join(', ')} and basis, not ${name}`,
    }),
    admits: true,
    answers: {
      200: {
        description: 'Recorded. `moving`: partitions that are on their way to other owners.',
        headers: { ...MEMBER_HEADER, ...WARNING_HEADER },
        content: inJson(CHANGED),
      },
    },
    errors: [
      'NOT_FOUND',
      ...(fields.force === FORCE || 'oneCopy' in fields ? (['QUORUM_UNMET'] as const) : []),
      ...(fields.force === FORCE_FIT ? (['STORAGE_FULL'] as const) : []),
    ],
    work({ exchange, query, body, sinceMs }) {
      // The fields of each kind are those of its request.
      const request = { kind, ...body, deadlineMs: sinceMs + query.timeout } as ChangeRequest
      exchange.ask<Changed>(
        (done) => exchange.server.database.change(request, done),
        ({ moving, partitions, copies, loss, warning }) =>
          sendJson(exchange, { recorded: true, moving, q: partitions, n: copies, loss, warning }, [
            ...memberHeader(exchange),
            ...warningHeader({ warning }),
          ]),
      )
    },
  })
}

export const leave = change({
  kind: 'leave',
  summary: 'A member leaves',
  description:
    'Its partitions are transferred to other members, and it stops by itself. Several members, with commas, leave together.',
  schema: 'MemberNamed',
  example: { member: 'n2' },
  fields: { ...MEMBER, force: FORCE_FIT, oneCopy: ONE_COPY, cancel: CANCEL },
})

export const remove = change({
  kind: 'remove',
  summary: 'Remove a dead member permanently',
  description:
    'Refused while any member reaches it, unless a majority of the members takes part, if atomic keys would lose the majority of their owners, and if a partition would be left without a copy within reach. Several members, with commas, are removed together or not at all.',
  schema: 'MemberRemoved',
  example: { member: 'n2' },
  fields: { ...MEMBER, force: FORCE, loseData: LOSE_DATA },
})

export const replace = change({
  kind: 'replace',
  summary: 'Reserve the place of a dead member for a new machine',
  description:
    "A machine that joins under the name `by` takes over the dead member's partitions. Refused like a removal, and if `by` is a member already.",
  schema: 'MemberReplaced',
  example: { member: 'n2', by: 'n4' },
  fields: { ...MEMBER, by: BY, force: FORCE, loseData: LOSE_DATA },
})

export const weight = change({
  kind: 'weight',
  summary: "Change a member's weight",
  description: 'Its share of the data.',
  schema: 'MemberWeight',
  example: { member: 'n2', weight: 2 },
  fields: { ...MEMBER, weight: WEIGHT, force: FORCE_FIT },
})

export const zone = change({
  kind: 'zone',
  summary: "Change a member's zone",
  description: 'Replicas are spread over zones. Several members, with commas, change together.',
  schema: 'MemberZone',
  example: { member: 'n2', zone: 'a' },
  fields: { ...MEMBER, zone: ZONE, force: FORCE_FIT },
})

export const split = change({
  kind: 'split',
  summary: 'Split the partitions',
  description:
    'Each partition becomes several with the same owners: no row moves, and no request fails. By default their number doubles.',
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
  fields: { copies: COPIES, force: FORCE_FIT },
})

export const acknowledgeLoss = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'admin',
  summary: 'Acknowledge a loss of data',
  description:
    'All members stop reporting the losses that name this member (`condition.losses`). No data is restored.',
  query: { timeout: TIMEOUT },
  body: jsonBody({
    name: 'LossAcknowledgement',
    what: 'An acknowledgement',
    example: { member: 'n2' },
    fields: MEMBER,
    surplus: (name) => `This request takes only member, not ${name}`,
  }),
  admits: true,
  answers: {
    200: {
      description: 'The acknowledgement is on the disks of this node and a second member.',
      headers: WARNING_HEADER,
      content: inJson(new NamedSchema('LossAcknowledged', object({ acknowledged: { const: true } }))),
    },
  },
  errors: ['NOT_FOUND'],
  work({ exchange, query, body: { member }, sinceMs }) {
    exchange.ask<LossAcknowledged>(
      (done) =>
        exchange.server.database.acknowledgeLoss({ member, deadlineMs: sinceMs + query.timeout }, done),
      (outcome) => sendJson(exchange, { acknowledged: true }, warningHeader(outcome)),
    )
  },
})

export const repair = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'admin',
  summary: 'Give up the unreadable rows of an only copy',
  description:
    'The process sets its damaged tables aside and keeps what can be read of them. The other keys then read as missing, and the loss is reported. Refused if other members hold the same keys: the node then repairs itself.',
  query: { member: PROCESS, timeout: TIMEOUT },
  admits: true,
  answers: {
    200: {
      description: '`tables`: how many were set aside. 0: none is known to be damaged.',
      content: inJson(new NamedSchema('Repaired', object({ tables: COUNT }))),
    },
  },
  errors: ['NOT_PASSED_ON', 'STORAGE_DAMAGED'],
  work({ exchange, query: { member, timeout }, sinceMs }) {
    exchange.ask<Repaired>(
      (done) => exchange.server.database.repair({ member, deadlineMs: sinceMs + timeout }, done),
      ({ tables }) => sendJson(exchange, { tables }),
    )
  },
})

// GET /v1/cluster/plan: a dry run that shows what a change would move

/** The required and optional parameters of each kind of change. */
const PLAN_PARAMETERS = {
  join: { must: ['member'], may: ['weight', 'zone'] },
  leave: { must: ['member'], may: [] },
  remove: { must: ['member'], may: [] },
  replace: { must: ['member', 'by'], may: ['weight', 'zone'] },
  weight: { must: ['member', 'weight'], may: [] },
  zone: { must: ['member', 'zone'], may: [] },
  split: { must: [], may: ['partitions'] },
  copies: { must: ['copies'], may: [] },
} as const
type Kind = PlanJson['change']
const KINDS = Object.keys(PLAN_PARAMETERS) as Kind[]

const KIND = word('What is planned.', KINDS)

/** Also checks that the other parameters fit the kind of change. */
const CHANGE: Parameter<Kind> = {
  ...KIND,
  required: true,
  read(raw, name, texts, isBase64) {
    const kind = KIND.read(raw, name, texts, isBase64)
    if (kind === undefined) throw badParameter(`The parameter change must be one of: ${KINDS.join(', ')}`)
    checkOthers(kind, texts)
    return kind
  },
}

function checkOthers(kind: Kind, texts: Texts): void {
  const must: readonly string[] = PLAN_PARAMETERS[kind].must
  const may: readonly string[] = PLAN_PARAMETERS[kind].may
  const missing = must.find((name) => !texts.has(name))
  if (missing !== undefined) throw badParameter(`A plan for ${kind} needs the parameter ${missing}`)
  const surplus = [...texts.keys()].find((name) => ![...must, ...may, 'change'].includes(name))
  if (surplus !== undefined) throw badParameter(`A plan for ${kind} takes no parameter ${surplus}`)
}

/** A parameter whose text, decoded as a form's, is read by `of`. */
function text<Value>(
  description: string,
  schema: Json,
  of: (text: string, name: string) => Value,
): Parameter<Value | undefined> {
  return {
    description,
    schema,
    read(raw, name) {
      if (raw === undefined) return undefined
      return of(decodePercent(raw, 0, raw.length, queryComponent(name, 0, raw.length)).toString(), name)
    },
  }
}

const NAME = { type: 'string', minLength: 1, maxLength: 64 } as const

function nameIn(name: string, parameter: string): string {
  const names = parameter === 'member' ? name.split(',') : [name]
  if (names.length <= limits.members && names.every((one) => one !== '' && one.length <= NAME.maxLength))
    return name
  throw badParameter(`${parameter} is the name of a machine`)
}

function planJson(change: Kind, planned: Planned): PlanJson {
  const { partitions: q, copies: n, moves, known: bytesKnownOf } = planned
  const sent = moves.filter(({ to }) => to !== undefined)
  const movedPartitions = sent.reduce((sum, move) => sum + move.partitions, 0)
  const movedBytes = sent.reduce<number | null>(
    (sum, { bytes }) => (sum === null || bytes === undefined ? null : sum + bytes),
    0,
  )
  return project(PLAN, { ...planned, change, q, n, movedPartitions, movedBytes, bytesKnownOf })
}

export const showPlan = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'Preview what a change would move',
  query: {
    change: CHANGE,
    member: text(
      'The member, by name or id; for a join, the name of the new machine. For join, leave, remove and zone there may be several, with commas.',
      { type: 'string', minLength: 1 },
      nameIn,
    ),
    by: text('For a replacement: the name of the new machine.', NAME, nameIn),
    weight: text("The weight of a new member, or a member's new weight.", WEIGHT.schema, (weight, name) =>
      WEIGHT.read(weight.trim() === '' ? weight : Number(weight), name),
    ),
    zone: text(
      "The zone of a new member, or a member's new zone. Without it, a node joins the zone `default`, and a replacement keeps the zone.",
      ZONE.schema,
      ZONE.read,
    ),
    partitions: number(
      'For a split: the new number of partitions. Default: double the present one.',
      1,
      limits.partitions,
      undefined,
    ),
    copies: number('N.', 1, limits.replicas, undefined),
  },
  answers: { 200: { content: inJson(PLAN) } },
  errors: ['NOT_FOUND'],
  work({ exchange, query: { change: kind, ...others } }) {
    const given = Object.entries(others).filter(([, value]) => value !== undefined)
    const request = { kind, ...Object.fromEntries(given) } as PlanRequest
    exchange.ask<Planned>(
      (done) => done(exchange.server.database.plan(request)),
      (planned) => sendJson(exchange, planJson(kind, planned)),
    )
  },
})
