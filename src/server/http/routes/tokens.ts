/**
 * Routes that create, list and revoke API tokens, and make narrow ones. A token appears in one response at most; the cluster stores its
 * hash.
 */

import { beginsWithDay } from '../../../common/encoding/iso-time.js'
import { RotundaError } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import type { TokenChanged } from '../../../node/1-base/api/administration.js'
import {
  type Grant,
  idOf,
  parseScope,
  SCOPE_PATTERN,
  scopeText,
  type TokenRecord,
} from '../../../protocol/tokens/tokens.js'
import { hashOf, TOKEN_PREFIX } from '../../access.js'
import { narrowRequestOf } from '../../narrow-token.js'
import { TIMEOUT } from '../../parameter.js'
import { TTL_SECONDS } from '../../values.js'
import type { Exchange } from '../exchange.js'
import {
  badBody,
  checkedLater,
  defineRoute,
  type Field,
  field,
  inJson,
  jsonBody,
  ofOperation,
  optional,
  sendJson,
  WARNING_HEADER,
  warningHeader,
} from '../route.js'
import { closedObject, FLAG, type Json, listOf, NamedSchema, object, TEXT, TIME } from '../schema.js'

const TOKEN_BYTES = 32
const HASH = '^[0-9a-f]{64}$'

const SCOPE = {
  type: 'string',
  pattern: SCOPE_PATTERN,
  description: `status, read, write or admin. read:PREFIX is for buckets whose names begin with PREFIX, read=BUCKET for one bucket; either has at most ${limits.bucketBytes} bytes.`,
} as const

const SCOPES_FIELD = field<readonly string[]>(
  { type: 'array', minItems: 1, maxItems: limits.tokenScopes, items: SCOPE },
  `is a list of 1 to ${limits.tokenScopes} scopes: status, read, write, admin, or read:PREFIX for buckets with that prefix, or read=BUCKET for one`,
)

const ENDS: Field<number> = {
  schema: { ...TIME, description: 'When the token expires. Default: never.' },
  read(value, name) {
    const ms = typeof value === 'string' && beginsWithDay(value) ? Date.parse(value) : Number.NaN
    if (ms > 0 && ms <= LATEST_MS) return ms
    throw badBody(`${name} is a time, such as 2030-01-31T00:00:00Z`)
  },
}
const LATEST_MS = Date.UTC(9999, 0)

const MEMBERS = {
  name: field<string>(
    { type: 'string', minLength: 1, maxLength: limits.tokenNameBytes, pattern: '^[!-~]([ -~]*[!-~])?$' },
    `is a text of 1 to ${limits.tokenNameBytes} characters of ASCII that no other token has`,
  ),
  scopes: SCOPES_FIELD,
  endsAt: optional(ENDS),
  byCertificate: optional(
    field<boolean>(
      {
        type: 'boolean',
        description:
          'The scopes go to clients with a certificate of this name (docs/reference/certificates.md), and the answer has no token.',
      },
      'is true or false',
    ),
  ),
  replace: optional(
    field<boolean>(
      { type: 'boolean', description: 'Revoke the token that has this name, if there is one.' },
      'is true or false',
    ),
  ),
  lockOut: optional(
    field<boolean>(
      {
        type: 'boolean',
        description:
          "The cluster's first token closes the nodes that are open by default. It is refused while they serve callers without a token, unless this is true.",
      },
      'is true or false',
    ),
  ),
  hash: {
    ...optional(
      field<string>(
        {
          type: 'string',
          pattern: HASH,
          description: `SHA-256 of a token that the caller has generated: ${TOKEN_PREFIX} and 32 random bytes in base64url. It is not in the answer then.`,
        },
        'is the SHA-256 of a token, in 64 hex digits',
      ),
    ),
    isRedacted: true,
  },
}

const SHOWN = object(
  {
    id: { ...TEXT, description: "The first digits of the token's hash." },
    name: TEXT,
    scopes: listOf(TEXT),
    madeAt: TIME,
    endsAt: { type: ['string', 'null'], format: 'date-time' },
    byCertificate: { ...FLAG, description: 'The scopes apply to clients with a certificate of this name.' },
  },
  {},
)
const TOKEN = new NamedSchema('Token', SHOWN)

/** Apart from the tokens, whose descriptions never change, so that a script can compare them with a saved list. */
const LAST_USED_AT = {
  type: 'object',
  additionalProperties: TIME,
  description: "By a token's id: the start of the hour of its last use, if one is known.",
}

const UNHEARD = listOf(TEXT, 'Members that are unreachable. Their clients may have used a token later.')

const MADE = new NamedSchema(
  'TokenMade',
  object(
    {
      ...SHOWN.properties,
      demanded: { ...FLAG, description: 'This node requires a valid token.' },
    },
    { token: { ...TEXT, description: 'The token. It cannot be shown again.' } },
  ),
)

function tokenJson(record: TokenRecord): Json {
  const { name, grants, madeMs, endsMs, byCertificate } = record
  return {
    id: idOf(record),
    name,
    scopes: grants.map(scopeText),
    madeAt: new Date(madeMs).toISOString(),
    endsAt: endsMs === 0 ? null : new Date(endsMs).toISOString(),
    byCertificate: byCertificate ?? false,
  }
}

function grantOf(text: string): Grant {
  const grant = parseScope(text)
  if (grant !== undefined) return grant
  throw badBody(`The prefix or bucket of a scope has 1 to ${limits.bucketBytes} bytes of UTF-8`)
}

/** Both sides of a network partition may have made a token of one name. Each of them is then called NAME~ID. */
function withUniqueNames(records: readonly TokenRecord[]): TokenRecord[] {
  const counts = new Map<string, number>()
  for (const { name } of records) counts.set(name, (counts.get(name) ?? 0) + 1)
  return records.map((record) =>
    counts.get(record.name) === 1 ? record : { ...record, name: `${record.name}~${idOf(record)}` },
  )
}

export const listTokens = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'operator',
  summary: 'The API tokens that were not revoked',
  answers: {
    200: {
      content: inJson(object({ tokens: listOf(TOKEN) }, { lastUsedAt: LAST_USED_AT, unheard: UNHEARD })),
    },
  },
  work({ exchange }) {
    const { live } = exchange.server.database.tokenBook
    const byName = withUniqueNames(live).sort((one, other) => (one.name < other.name ? -1 : 1))
    const lastUses = exchange.server.database.tokenMonitor?.lastUses
    const lastUsedAt: Record<string, string> = {}
    for (const record of byName) {
      const hourMs = lastUses?.hourOf(record)
      if (hourMs !== undefined) lastUsedAt[idOf(record)] = new Date(hourMs).toISOString()
    }
    const unheard = lastUses?.unheard ?? []
    sendJson(exchange, { tokens: byName.map(tokenJson), lastUsedAt, ...(unheard.length > 0 && { unheard }) })
  },
})

export const makeToken = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'operator',
  takesProof: true,
  summary: 'Make an API token',
  description:
    "The node answers once a second member has the hash on its disk too. A known `hash` with another name, other scopes or another expiry is refused. `rotunda token create` generates the token itself and sends only its hash. The caller needs an admin token or proof of the cluster's secret: see docs/operate/tokens.md#api-tokens.",
  query: { timeout: TIMEOUT },
  body: jsonBody({
    name: 'TokenWanted',
    what: 'A description of a token',
    example: { name: 'shop', scopes: ['read', 'write:cart'] },
    fields: MEMBERS,
    surplus: (name) => `A token has no property ${name}, only ${Object.keys(MEMBERS).join(', ')}`,
  }),
  admits: true,
  answers: { 200: { description: 'Made, and shown once.', headers: WARNING_HEADER, content: inJson(MADE) } },
  work({ exchange, query, body, sinceMs }) {
    const { name, scopes, endsAt = 0, byCertificate = false, hash, lockOut, replace: replaces } = body
    const wallMs = Math.max(0, Math.floor(exchange.server.clock.wallMs()))
    // Otherwise a replayed proof could bring back an expired token that the cluster has forgotten.
    if (endsAt !== 0 && endsAt <= wallMs) throw badBody('endsAt is over')
    const token = hash === undefined ? tokenFor(exchange) : undefined
    const record: TokenRecord = {
      hash: hash ?? hashOf(token!),
      name,
      madeMs: wallMs,
      endsMs: endsAt,
      revoked: false,
      ...(byCertificate && { byCertificate }),
      grants: scopes.map(grantOf),
    }
    const request = { kind: 'add', record, lockOut, replaces, deadlineMs: sinceMs + query.timeout } as const
    exchange.ask<TokenChanged>(
      (done) => exchange.server.database.changeToken(request, done),
      (outcome) => {
        // A repeated request is told when the token was first made.
        const made = exchange.server.database.tokenBook.live.find((one) => one.hash === record.hash) ?? record
        const demanded = exchange.server.access.required
        sendJson(
          exchange,
          { ...tokenJson(made), demanded, ...(!byCertificate && token && { token }) },
          warningHeader(outcome),
        )
      },
    )
  },
})

/** Generates a token, but never for a proof: an eavesdropper could replay it and get one too. */
function tokenFor({ server, owesProof }: Exchange): string {
  if (owesProof)
    throw badBody('With a proof of the secret, the caller must generate the token and send its hash')
  return `${TOKEN_PREFIX}${Buffer.from(server.random.bytes(TOKEN_BYTES)).toString('base64url')}`
}

export const revokeToken = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'operator',
  summary: 'Revoke an API token permanently',
  description: 'This node refuses the token at once, and the others within seconds.',
  query: { timeout: TIMEOUT },
  body: jsonBody({
    name: 'TokenNamed',
    what: 'The name of a token',
    example: { token: 'shop' },
    fields: { token: field<string>({ type: 'string', minLength: 1 }, 'is the name of a token, or its id') },
    surplus: (name) => `This request takes only token, not ${name}`,
  }),
  admits: true,
  answers: { 200: { description: 'Revoked.', headers: WARNING_HEADER, content: inJson(TOKEN) } },
  errors: ['NOT_FOUND'],
  work({ exchange, query, body: { token: named }, sinceMs }) {
    const record = tokenNamed(exchange, named)
    const request = { kind: 'revoke', record, deadlineMs: sinceMs + query.timeout } as const
    exchange.ask<TokenChanged>(
      (done) => exchange.server.database.changeToken(request, done),
      (outcome) => sendJson(exchange, tokenJson(record), warningHeader(outcome)),
    )
  },
})

/** Finds a token by its id, its name, or NAME~ID. */
function tokenNamed({ server }: Exchange, named: string): TokenRecord {
  const { live } = server.database.tokenBook
  const found = live.filter((record) => [idOf(record), `${record.name}~${idOf(record)}`].includes(named))
  if (found.length === 0) found.push(...live.filter(({ name }) => name === named))
  if (found.length > 1) throw badBody(`${found.length} tokens have this name; use an id`)
  // The doctor reports a token for as long as clients send it, and only its revocation ends that.
  const token = found[0] ?? server.database.tokenMonitor?.expiredWithId(named)
  if (token === undefined)
    throw new RotundaError('NOT_FOUND', 'No token has this name or id.', {}, 'no-such-token')
  return token
}

const ENTRY = closedObject(
  { bucket: TEXT },
  {
    key: TEXT,
    prefix: { ...TEXT, minLength: 1, description: 'Instead of key: the keys that begin with this.' },
    all: { ...FLAG, description: 'Instead of key or prefix. true: all keys of the bucket.' },
    write: { ...FLAG, description: 'Allow writes too. Default: false.' },
    atomic: {
      ...FLAG,
      description: 'Cover atomic keys and locks instead of plain keys and documents. Default: false.',
    },
  },
)

export const narrowToken = defineRoute({
  ...ofOperation('narrow'),
  summary: 'Make a short-lived token for some keys',
  description:
    "Nothing is stored. The caller's own token must have the scopes for every entry, and the new one expires with it at the latest. A narrow token cannot make another. A node with --anonymous-narrow-tokens also makes one for a caller without a token.",
  body: jsonBody({
    name: 'NarrowTokenWanted',
    what: 'A description of a narrow token',
    example: { subject: 'alice', allow: [{ bucket: 'carts', key: 'alice', write: true }] },
    fields: {
      subject: checkedLater(
        { ...TEXT, description: 'The user. Each gets a fair share under overload.' },
        true,
      ),
      ttlSeconds: checkedLater(
        {
          type: 'number',
          minimum: TTL_SECONDS.minimum,
          maximum: limits.narrowSeconds,
          description: `Default: ${limits.narrowSecondsDefault}.`,
        },
        true,
      ),
      allow: checkedLater(
        { type: 'array', minItems: 1, maxItems: limits.narrowEntries, items: ENTRY },
        false,
      ),
    },
    surplus: (name) => `A narrow token has no property ${name}, only subject, ttlSeconds and allow`,
    // JSON may take six bytes for one.
    maxBytes: 8 * limits.narrowTermsBytes,
  }),
  answers: {
    200: { content: inJson(object({ token: TEXT, expiresAt: TIME })) },
  },
  work({ exchange, body }) {
    exchange.carryOut('narrow', narrowRequestOf(body), ({ token, expiresAt }) =>
      sendJson(exchange, { token, expiresAt }),
    )
  },
})
