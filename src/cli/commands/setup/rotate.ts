/**
 * `rotunda rotate` replaces the secret and the CA of a running cluster.
 *
 *     rotate            makes the new keys on one host, and prints an invitation to fetch them
 *     rotate ROTATION   fetches them on each other host. After the last one, all sign with the new secret
 *     rotate finish     lets all drop the old keys
 *
 * The old keys may be in other hands, so nothing here rests on them. The invitation names only the new CA, and a code
 * goes only to a node that this CA has signed. Each command goes by the files and the members' reports, so it can be
 * repeated.
 */
import { X509Certificate } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { hostName, isCoreName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import type { KeysJson } from '../../../common/status/cluster-json.js'
import { joinNames } from '../../../common/status/wording.js'
import { Fault, UsageError } from '../../../config/errors.js'
import type { Invocation, Settings } from '../../../config/settings.js'
import {
  hasNewKeys,
  hostsWithout,
  keys,
  keysOf,
  rotationIn,
  silentHosts,
} from '../../../diagnostics/cluster/keys.js'
import { urlOf } from '../../../diagnostics/members.js'
import type { Survey } from '../../../diagnostics/survey.js'
import { invitationText, ROTATION_PREFIX } from '../../../formats/invitation.js'
import { authorityId } from '../../../io/certificate.js'
import type { RotationStep } from '../../../server/rotation.js'
import { ROTATION_FIELDS, type Rotation, rotationCode, secretId } from '../../../server/rotation.js'
import { ask, errorBody, json } from '../../remote/http.js'
import { MemberRoutes, surveyCluster } from '../../remote/member-routes.js'
import { printError, printLine } from '../../terminal.js'
import { opened, pasted, whyNotReached } from './join.js'
import { RotationFiles } from './rotation-files.js'

type NewKeys = Pick<Rotation, 'secret' | 'ca'>

const POLL_MS = 500
const SUSPECTED_MS = 10_000
/** A node that runs has read its files many times by then. */
const OWN_NODE_MS = 24 * limits.certificateReloadMs

const LAST_STEPS = `All members have the new keys. Give each application a new connection string, and other clients the new ca.pem:
  rotunda token create NAME --scope SCOPES --connection-string
Then end the old keys:
  rotunda rotate finish
`

export async function rotate(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  const files = new RotationFiles(invocation)
  const own = await files.rotation()
  const rotation =
    operands.length > 0
      ? await fetched(await pasted(operands), files, own)
      : (own ?? (await begin(settings, files)))
  const ca = authorityId(rotation.ca)
  if (rotation.secret !== own?.secret) files.record(rotation)
  // A node that runs in another directory would take the new CA alone, and give it to an invitation.
  let survey = await untilOwnNode(settings, files.name, ({ rotatesTo }) => rotatesTo === ca)
  files.install(rotation)
  // Until then, other commands of this host need the old CA.
  survey &&= await untilOwnNode(settings, files.name, ({ cas }) => cas[0] === ca)
  files.dropOldCa(rotation)
  survey &&= await untilOwnNode(settings, files.name, hasKeys(rotation))
  if (!survey) {
    await printLine(
      `${files.name} has the new keys, but its node does not answer. Start it, and repeat this.`,
    )
    return 0
  }
  const lacking = hostsWithout(survey, hasKeys(rotation))
  if (lacking.length === 0) {
    await advanceAll(settings, survey, rotation, 'sign')
    process.stderr.write(LAST_STEPS)
    return 0
  }
  const { address } = survey.members.find(({ name }) => name === files.name)!
  const code = Buffer.from(rotationCode(rotation.secret), 'hex')
  const authorities = [new X509Certificate(rotation.ca).raw]
  await printLine(`rotunda rotate ${invitationText({ address, code, authorities }, ROTATION_PREFIX)}`)
  printError(`${files.name} has the new keys. Run that command on ${joinNames(lacking)}, and keep it secret`)
  return 0
}

/** Throws UsageError unless the members that answer have this host's keys, and no others. */
async function begin(settings: Settings, files: RotationFiles): Promise<Rotation> {
  const survey = await surveyOf(settings)
  const [, rotating] = rotationIn(survey) ?? []
  if (rotating !== undefined)
    throw new UsageError(`a rotation is under way: "rotunda rotate" on ${rotating[0]} prints its next step`)
  if (!survey.members.some(({ name }) => name === files.name))
    throw new UsageError(`no member is named ${files.name}: give this node's name in ROTUNDA_NAME`)
  const older = survey.members.find((member) => member.report && !keysOf(member)?.cas.length)
  if (older !== undefined)
    throw new UsageError(`${hostName(older.name)} cannot rotate: it needs this release, and "tls": "auto"`)
  const inUse = survey.members.flatMap((member) => keysOf(member)?.secrets ?? [])
  if (new Set([...inUse, ...files.secrets.map(secretId)]).size > 1 || keys(survey).length > 0)
    throw new UsageError('keys are being replaced by hand: finish that first; "rotunda status" shows them')
  return files.newRotation()
}

/** Two rotations that were begun at once have the same old secret, and either can take the other's place. */
async function fetched(word: string, files: RotationFiles, own: Rotation | undefined): Promise<Rotation> {
  const { url, code, authorities } = opened(word, ROTATION_PREFIX, 'rotate')
  if (own !== undefined && rotationCode(own.secret) === code) return own
  const content = { code, name: files.name }
  const rotation = await post<Rotation>(url, 'redeem', content, authorities.join(''), ROTATION_FIELDS)
  const held = own === undefined ? files.secrets : [own[own.signs]]
  if (!held.includes(rotation.former) && !held.includes(rotation.secret))
    throw new UsageError("this host has another secret than that rotation's cluster; nothing was changed")
  return rotation
}

/** `rotunda rotate finish`: waits for as long as it takes. */
export async function finishRotation(invocation: Invocation): Promise<number> {
  const { settings } = invocation
  const files = new RotationFiles(invocation)
  const fresh = { secret: files.secrets[0]!, ca: files.ca }
  const secret = secretId(fresh.secret)
  const first = await surveyOf(settings)
  const [rotatesTo, rotating] = rotationIn(first) ?? []
  if (rotatesTo !== undefined && rotatesTo !== authorityId(fresh.ca))
    throw new UsageError(
      `this host lacks the new keys: "rotunda rotate" on ${rotating![0]} prints its command`,
    )
  if (rotatesTo === undefined && silentHosts(first).length === 0) {
    await printLine('No rotation is under way.')
    return 0
  }
  const ready = await untilAll(settings, 'have the new keys', hasKeys(fresh))
  await advanceAll(settings, ready, fresh, 'sign')
  const signing = await untilAll(settings, 'sign with the new secret', ({ secrets }) => secrets[0] === secret)
  await advanceAll(settings, signing, fresh, 'finish')
  await untilAll(settings, 'drop the old keys', ({ rotatesTo }) => rotatesTo === undefined)
  await printLine(
    'The old secret and CA no longer work. Tokens do: see "rotunda token list", and revoke those of the old connection strings and any that you do not know.',
  )
  return 0
}

function hasKeys({ secret, ca }: NewKeys): (keys: KeysJson) => boolean {
  return (keys) => hasNewKeys(keys, authorityId(ca)) && keys.secrets.includes(secretId(secret))
}

/** Asks each member at its own address: what passes through another could come from a holder of the old secret. */
async function advanceAll(
  { url }: Settings,
  { members, asked }: Survey,
  { secret, ca }: NewKeys,
  step: RotationStep,
): Promise<void> {
  for (const member of members) {
    if (member.address === '' || isCoreName(member.name)) continue
    // Behind NAT, a host may not reach the address that its own node advertises.
    const [at] =
      member.name === hostName(asked) ? await new MemberRoutes(url).to(member) : [new URL(urlOf(member))]
    await post(at, 'advance', { code: rotationCode(secret), step }, ca, ['step'])
  }
}

async function post<T extends object>(
  url: URL,
  route: string,
  content: object,
  onlyCa: string,
  fields: readonly (keyof T)[],
): Promise<T> {
  const [path, body] = [`/v1/rotation/${route}`, Buffer.from(JSON.stringify(content))]
  const answer = await ask(url, { method: 'POST', path, body, onlyCa }).catch((error: Error) => {
    throw new Fault(whyNotReached(url, Object(error.cause).code))
  })
  if (errorBody(answer)?.code === 'UNAUTHENTICATED')
    throw new Fault(`this rotation is not under way at ${url.host}: see "rotunda status"`)
  return json<T>(answer, url, fields)
}

/** Throws Fault unless the node is a member. Waits for a suspected member, whose keys would else be overlooked. */
async function surveyOf({ url }: Settings): Promise<Survey> {
  for (const untilMs = performance.now() + SUSPECTED_MS; ; await sleep(POLL_MS)) {
    const survey = await surveyCluster(url, undefined)
    if (typeof survey === 'string') throw new Fault(`this node is not a member yet: ${survey}`)
    const isClear = survey.members.every(({ liveness }) => liveness !== 'suspected')
    if (isClear || performance.now() > untilMs) return survey
  }
}

async function untilAll(
  settings: Settings,
  what: string,
  test: (keys: KeysJson) => boolean,
): Promise<Survey> {
  for (let told = ''; ; await sleep(POLL_MS)) {
    const survey = await surveyOf(settings)
    const lacking = hostsWithout(survey, test)
    if (lacking.length === 0) return survey
    const silent = silentHosts(survey)
    const names = lacking.map((name) => (silent.includes(name) ? `${name} (unreachable)` : name))
    const line = `Waiting for ${joinNames(names)} to ${what}.`
    if (line !== told) await printLine(line)
    told = line
  }
}

/** Undefined if the node does not answer. It then reads its files when it starts. */
async function untilOwnNode(settings: Settings, name: string, test: (keys: KeysJson) => boolean) {
  for (const untilMs = performance.now() + OWN_NODE_MS; performance.now() < untilMs; await sleep(POLL_MS)) {
    const survey = await surveyOf(settings).catch((error: unknown) => {
      if (!(error instanceof Fault)) throw error
      printError(`warning: ${error.message}`)
    })
    if (survey === undefined || !hostsWithout(survey, test).includes(name)) return survey
  }
  throw new Fault(
    `${name} has not taken the new keys: read its log, check that it runs with these settings, and repeat this`,
  )
}
