/** Routes that make, list, revoke and redeem the invitations of the member that is asked. */

import { isCoreName } from '../../../common/core-names.js'
import { RotundaError } from '../../../common/errors.js'
import { LABEL_PATTERN, limits } from '../../../common/limits.js'
import { isUp } from '../../../diagnostics/members.js'
import type { MemberView } from '../../../node/1-base/api/cluster-view.js'
import { type InvitationRecord, type Invitations, invitationId } from '../../invitations.js'
import type { Exchange } from '../exchange.js'
import { badBody, defineRoute, type Field, field, inJson, jsonBody, sendJson } from '../route.js'
import { COUNT, FLAG, type Json, listOf, NamedSchema, object, TEXT, TIME } from '../schema.js'

const SHOWN = object({
  id: TEXT,
  endsAt: TIME,
  hosts: { ...COUNT, description: 'How many hosts it admits.' },
  usedBy: listOf(TEXT, 'The names of those that it has admitted.'),
})
const INVITATION = new NamedSchema('Invitation', SHOWN)
const CA = { ...TEXT, description: "The cluster's CAs, in PEM." }

function invitationJson(record: InvitationRecord): Json {
  const { endsMs, hosts, uses } = record
  const endsAt = new Date(endsMs).toISOString()
  return { id: invitationId(record), endsAt, hosts, usedBy: uses.map(({ name }) => name) }
}

export function secretBits(description: string): Field<string> {
  const schema = { type: 'string', pattern: '^[0-9a-f]{64}$', description }
  return { ...field<string>(schema, 'has 64 hex digits'), isRedacted: true }
}

function count(most: number): Field<number> {
  return field<number>({ type: 'integer', minimum: 1, maximum: most }, `is a whole number from 1 to ${most}`)
}

/** Throws NOT_READY unless the node serves: expiry goes by the cluster's time. */
export function membersOf({ server: { database } }: Exchange): readonly MemberView[] {
  if (database.cluster().waitsFor !== undefined)
    throw new RotundaError('NOT_READY', database.notReady.message)
  return database.cluster().members.filter(({ name, status }) => status !== 'removed' && !isCoreName(name))
}

export function answerWhenSaved(exchange: Exchange, saved: Pick<Invitations, 'save'>, content: Json): void {
  exchange.ask(
    (done) =>
      void saved.save().then(
        () => done({ status: 'ok' }),
        ({ code }: NodeJS.ErrnoException) =>
          done({
            status: 'error',
            code: 'NOT_READY',
            message: `The member cannot write to its data directory (${code}).`,
          }),
      ),
    () => sendJson(exchange, content),
  )
}

export const makeInvitation = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'operator',
  takesProof: true,
  summary: 'Let new hosts fetch the secret and the CA from this member',
  description: "For `rotunda invite`. The caller needs proof of the cluster's secret: no token suffices.",
  body: jsonBody({
    name: 'InvitationWanted',
    what: 'A description of an invitation',
    example: { hash: '0'.repeat(64), hosts: 1, validSeconds: 86_400 },
    fields: {
      hash: secretBits('The SHA-256 of the code, which is 64 random hex digits.'),
      hosts: count(limits.members),
      validSeconds: count(limits.invitationSeconds),
    },
    surplus: (name) => `An invitation has no property ${name}, only hash, hosts and validSeconds`,
  }),
  admits: true,
  answers: { 200: { content: inJson(object({ ...SHOWN.properties, address: TEXT, ca: CA })) } },
  work({ exchange, body: { hash, hosts, validSeconds } }) {
    const { invitations, database } = exchange.server
    if (!exchange.owesProof)
      throw new RotundaError('FORBIDDEN', "An invitation needs the cluster's secret; no token suffices.")
    if (invitations === undefined)
      throw badBody('Only the first process of a member with --tls auto can invite hosts')
    const own = membersOf(exchange).find(({ id }) => id === database.nodeId)
    if (own === undefined) throw new RotundaError('NOT_READY')
    const made = invitationJson(invitations.add(hash, hosts, validSeconds * 1_000))
    const { ca } = invitations.ports.authority()
    answerWhenSaved(exchange, invitations, { ...made, address: own.address, ca })
  },
})

export const listInvitations = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'operator',
  summary: "This member's invitations that have not ended",
  answers: { 200: { content: inJson(object({ invitations: listOf(INVITATION) })) } },
  work({ exchange }) {
    sendJson(exchange, { invitations: exchange.server.invitations?.valid.map(invitationJson) ?? [] })
  },
})

export const revokeInvitation = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'operator',
  summary: 'Revoke an invitation of this member',
  body: jsonBody({
    name: 'InvitationNamed',
    what: 'The id of an invitation',
    example: { id: '3f2a9c0b71de' },
    fields: { id: field<string>({ type: 'string', minLength: 1 }, 'is the id of an invitation') },
    surplus: (name) => `This request takes only id, not ${name}`,
  }),
  admits: true,
  answers: { 200: { description: 'Revoked.', content: inJson(INVITATION) } },
  errors: ['NOT_FOUND'],
  work({ exchange, body: { id } }) {
    const { invitations } = exchange.server
    const revoked = invitations?.revoke(id)
    if (invitations === undefined || revoked === undefined)
      throw new RotundaError('NOT_FOUND', 'This member has no invitation with this id.')
    answerWhenSaved(exchange, invitations, invitationJson(revoked))
  },
})

const JOINED = object({
  secret: TEXT,
  ca: CA,
  caKey: TEXT,
  join: listOf(TEXT, 'The peer addresses of some members.'),
  settings: { type: 'object', description: 'Settings that all members should share.' },
  isMember: { ...FLAG, description: 'A member that is down has this name.' },
})

/** The node finds the other members through any of them. */
const SEEDS = 7

export const redeemInvitation = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'nothing',
  isAudited: true,
  summary: "Fetch the cluster's secret and CA with an invitation",
  description: 'For `rotunda join`. The code takes the place of a token and of a client certificate.',
  body: jsonBody({
    name: 'InvitationShown',
    what: 'An invitation',
    example: { code: '0'.repeat(64), key: '1'.repeat(64), name: 'n2' },
    fields: {
      code: secretBits("The invitation's code."),
      key: secretBits('Random. A request with the same key counts as the same host.'),
      name: field<string>({ type: 'string', pattern: LABEL_PATTERN }, 'is the name of the new node'),
    },
    surplus: (name) => `This request takes only code, key and name, not ${name}`,
  }),
  answers: { 200: { content: inJson(JOINED) } },
  errors: ['UNAUTHENTICATED', 'NOT_READY'],
  work({ exchange, body: { code, key, name } }) {
    const { invitations } = exchange.server
    if (invitations === undefined) throw new RotundaError('UNAUTHENTICATED', 'This node has no invitations.')
    let members: readonly MemberView[] = []
    invitations.redeem(code, key, name, () => {
      members = membersOf(exchange).filter(({ address, liveness }) => address !== '' && isUp({ liveness }))
      if (members.some((member) => member.name === name))
        throw badBody(`The member ${name} is up, so the new node needs another --name`)
    })
    const { secret, ports } = invitations
    const join = members.slice(0, SEEDS).map(({ peerAddress }) => peerAddress)
    // A place that is only reserved needs an empty directory.
    const isMember = membersOf(exchange).some((member) => member.name === name && member.address !== '')
    answerWhenSaved(exchange, invitations, {
      secret,
      ...ports.authority(),
      join,
      settings: ports.settings,
      isMember,
    })
  },
})
