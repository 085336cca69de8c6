/** `rotunda token create`, `list` and `revoke`. */
import { rmSync } from 'node:fs'
import { UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { createDurablyNow, writeDurablyNow } from '../../io/durable-file.js'
import { readSecret, SecretError, userSecretPath } from '../../io/secret.js'
import { type Grant, parseScope } from '../../protocol/tokens/tokens.js'
import { hashOf, proofOf } from '../../server/access.js'
import { newToken } from '../new-token.js'
import { hasToken, isReadableByAll } from '../remote/credentials.js'
import { ask, json, postJson } from '../remote/http.js'
import { printError, printJson, printLine, table } from '../terminal.js'
import { finalString, stringOfGiven } from './token-string.js'

interface Token {
  readonly id: string
  readonly name: string
  readonly scopes: readonly string[]
  readonly madeAt: string
  readonly endsAt: string | null
  readonly byCertificate: boolean
}

interface MadeToken extends Token {
  readonly demanded: boolean
}

const PATH = '/v1/tokens'

/** The token is generated locally and only its hash is sent, so an eavesdropper learns nothing useful. */
export async function createToken(invocation: Invocation): Promise<number> {
  const { scope: scopes, byCertificate, out, connectionString, connectTo, json: asJson } = invocation.settings
  if (scopes.length === 0)
    throw new UsageError(
      'token create needs --scope: read, write, admin or status, or read:PREFIX for some buckets',
    )
  if (byCertificate && out !== undefined)
    throw new UsageError('--by-certificate makes no token, so there is nothing to write to --out')
  if (byCertificate && connectionString)
    throw new UsageError('--by-certificate makes no token, and a connection string needs one')
  if (connectTo !== undefined && !connectionString)
    throw new UsageError('--connect-to needs --connection-string')
  const token = newToken()
  const draft = connectionString ? stringOfGiven(invocation.settings, token) : token
  // The file comes first: a token that cannot be saved must not take its name in the cluster.
  if (out !== undefined) saveToken(out, draft)
  const made = await register(invocation, token).catch((error: unknown) => {
    if (out !== undefined) rmSync(out, { force: true })
    throw error
  })
  const text = connectionString ? await finalString(invocation.settings, token) : token
  if (out !== undefined && text !== draft) writeDurablyNow(out, `${text}\n`)
  const printsToken = !byCertificate && out === undefined
  const allows = scopesInWords(made.scopes)
  if (asJson)
    await printJson(
      printsToken ? { ...made, token, ...(connectionString && { connectionString: text }) } : made,
    )
  else if (byCertificate)
    await printLine(`Certificates with the name ${made.name} have the scopes ${made.scopes.join(' ')}.`)
  else
    await printLine(
      printsToken ? text : `The ${connectionString ? 'connection string' : 'token'} is in ${out}.`,
    )
  if (!asJson) printError(`${made.name} ${allows}`)
  if (printsToken && isReadableByAll(process.stdout.fd))
    printError(
      'others may read the file that the token went to: run chmod 600 on it, or use --out FILE next time',
    )
  if (!made.demanded)
    printError('this node is open: it also serves requests without a token, except those that manage tokens')
  return 0
}

/** Never overwrites: an existing file may hold the only copy of another token. */
function saveToken(path: string, token: string): void {
  try {
    createDurablyNow(path, `${token}\n`)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const why = code === 'EEXIST' ? 'exists already' : `cannot be written (${message.split(',')[0]})`
    const next = code === 'EEXIST' ? '. Remove that file if its token is no longer needed' : ''
    throw new UsageError(`--out: the file ${path} ${why}; no token was made${next}`)
  }
}

async function register({ operands, settings, given }: Invocation, token: string): Promise<MadeToken> {
  const [name] = operands as [string]
  const { url, timeout: timeoutMs, scope: scopes, ends, secretFile, byCertificate, lockOut } = settings
  const wanted = {
    ...{ name, scopes, hash: hashOf(token) },
    ...(ends !== undefined && { endsAt: ends }),
    // In this case the token itself is discarded.
    ...(byCertificate && { byCertificate }),
    ...(lockOut && { lockOut }),
    ...(settings.replaceToken && { replace: true }),
  }
  const body = Buffer.from(JSON.stringify(wanted))
  const path = `${PATH}${timeoutMs === undefined ? '' : `?timeout=${timeoutMs}`}`
  const isGiven = given.has('secretFile')
  const secret = isGiven || !hasToken() ? secretIn(isGiven ? secretFile : undefined) : undefined
  const Authorization =
    secret && `Rotunda-Secret ${proofOf(Buffer.from(secret), 'POST', path, body).toString('base64url')}`
  const headers = secret === undefined ? {} : { Authorization }
  const query = { timeout: timeoutMs?.toString() }
  const answer = await ask(url, { method: 'POST', path: PATH, query, headers, body, timeoutMs })
  return json<MadeToken>(answer, url, ['id', 'demanded'])
}

/** Returns the first key, which is the signing key. */
function secretIn(file: string | undefined): string | undefined {
  const path = file ?? userSecretPath()
  try {
    return path === undefined ? undefined : readSecret(path).keys[0]
  } catch (error) {
    if (!(error instanceof SecretError)) throw error
    // The user's default secret is optional.
    if (file === undefined) return undefined
    throw new UsageError(error.message)
  }
}

export async function listTokens({ settings }: Invocation): Promise<number> {
  const { url, timeout: timeoutMs } = settings
  const answer = await ask(url, { method: 'GET', path: PATH, timeoutMs })
  const { unheard, ...listed } = json<{
    readonly tokens: readonly Token[]
    readonly lastUsedAt: Readonly<Record<string, string>>
    readonly unheard?: readonly string[]
  }>(answer, url, ['tokens'])
  const tokens = listed.tokens.map((token) => ({
    ...token,
    lastUsedAt: listed.lastUsedAt[token.id] ?? null,
  }))
  const rows = tokens.map(({ id, name, scopes, madeAt, endsAt, lastUsedAt, byCertificate }) => [
    ...[id, name, byCertificate ? 'certificate' : 'token', scopes.join(' '), day(madeAt)],
    endsAt === null ? 'never' : day(endsAt),
    scopesInWords(scopes),
    lastUsedAt === null ? 'unknown' : day(lastUsedAt),
  ])
  if (settings.json) await printJson(tokens)
  else
    await printLine(
      table(['ID', 'NAME', 'SHOWN BY', 'SCOPES', 'MADE', 'EXPIRES', 'ACCESS', 'LAST USED'], rows),
    )
  if (unheard !== undefined)
    printError(`warning: later uses at ${unheard.join(', ')} are unknown: unreachable`)
  return 0
}

function day(time: string): string {
  return time.slice(0, 'YYYY-MM-DDThh:mm'.length).replace('T', ' ')
}

export async function revokeToken({ operands, settings }: Invocation): Promise<number> {
  const [token] = operands as [string]
  const { url, timeout: timeoutMs } = settings
  const answer = await postJson(url, `${PATH}/revoke`, { token }, timeoutMs)
  const revoked = json<Token>(answer, url, ['id', 'name'])
  if (settings.json) await printJson(revoked)
  else await printLine(`${revoked.name} is revoked permanently.`)
  return 0
}

/** Scopes are shown in words, because `read,write:shop-` is easily misread: a prefix belongs to one scope only. */

const VERBS = [
  ['admin', 'reads, writes and configures'],
  ['read', 'reads'],
  ['write', 'writes'],
] as const

/** For example "reads all buckets; writes those that begin with shop-". */
export function scopesInWords(scopes: readonly string[]): string {
  const grants = [...new Set(scopes)].flatMap((text) => parseScope(text) ?? [])
  if (grants.some(({ scope, prefix }) => scope === 'admin' && prefix === ''))
    return 'reads and writes all buckets; changes the cluster and its tokens'
  const clauses: string[] = []
  for (const [scope, verb] of VERBS) {
    const ofScope = grants.filter((grant) => grant.scope === scope)
    if (ofScope.length > 0)
      clauses.push(`${verb} ${bucketsInWords(ofScope, clauses.length === 0 ? 'buckets' : 'those')}`)
  }
  return clauses.join('; ') || 'sees status and metrics only'
}

function bucketsInWords(grants: readonly Grant[], noun: string): string {
  if (grants.some(({ prefix }) => prefix === '')) return 'all buckets'
  const names = grants.filter(({ exact }) => exact).map(shown)
  const prefixes = grants.filter(({ exact }) => !exact).map(shown)
  const parts: string[] = []
  if (names.length > 0) parts.push(`the ${names.length === 1 ? 'bucket' : 'buckets'} ${names.join(', ')}`)
  if (prefixes.length > 0) parts.push(`${noun} that begin with ${prefixes.join(' or ')}`)
  return parts.join(' and ')
}

/** Quotes show a stray space, and that `*` is no wildcard. */
function shown({ prefix }: Grant): string {
  return /^[\p{L}\p{N}_./:-]+$/u.test(prefix) ? prefix : JSON.stringify(prefix)
}
