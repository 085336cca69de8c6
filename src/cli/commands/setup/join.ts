/** `rotunda join`: fetches the secret and the CA with an invitation, and sets up this host. */
import { randomBytes, X509Certificate } from 'node:crypto'
import { rmSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { hasData } from '../../../assembly/data-directory.js'
import type { FirstStart } from '../../../assembly/first-start.js'
import { listenError } from '../../../assembly/listen.js'
import { Fault, ignoreFault, UsageError } from '../../../config/errors.js'
import { sharedSettings } from '../../../config/node-config.js'
import { hostPortText, isLoopback, reachableHostPort } from '../../../config/parsers.js'
import type { Invocation } from '../../../config/settings.js'
import { parseInvitation } from '../../../formats/invitation.js'
import { ask, errorBody, json } from '../../remote/http.js'
import { whyUnmatched } from '../../remote/ipv6.js'
import { configText, HostFiles } from './host-files.js'
import {
  configOf,
  type FileSettings,
  type HostSettings,
  hostSettings,
  refuseConstrainedCa,
} from './host-settings.js'

interface Opened {
  readonly url: URL
  /** In hex. */
  readonly code: string
  readonly authorities: readonly string[]
}

interface Granted {
  readonly secret: string
  readonly ca: string
  readonly caKey: string
  readonly join: readonly string[]
  readonly settings: FileSettings
  /** A member of 0.11.0 does not say. */
  readonly isMember?: boolean
}

const OWN_NODE_MS = 60_000
const THEN = 'See it take its share of the data:\n  rotunda status'

export async function join(invocation: Invocation): Promise<number> {
  const invitation = opened(await pasted(invocation.operands))
  const host = await hostSettings(invocation)
  const { name, place } = host.node
  const files = new HostFiles(host)
  const { isSetUp } = files
  const isOfCluster =
    files.has('ca.pem') && invitation.authorities.some((pem) => files.read('ca.pem').includes(pem))
  if (!isOfCluster) files.refuseForeign('config.json', 'ca.pem')
  if (!isOfCluster && !files.has('join.key'))
    files.refuseForeign('secret', 'ca.key', 'status.token', 'admin.token')
  const pending = isSetUp ? files.pendingJoin : undefined
  if (pending !== undefined) {
    const own = pending.place?.of === name ? pending.place : undefined
    files.orderFirstStart({ place: place ?? own, isAnew: pending.isAnew === true })
  } else if (!isSetUp || !(await isServing(files))) await setUp(invocation, invitation, host, files)
  else if (place !== undefined)
    throw new UsageError(`${name} runs as a member, and join changed nothing: let it leave first`)
  rmSync(files.path('join.key'), { force: true })
  await files.finish(`${name} is set up ${purposeOf(name, files.pendingJoin)}.`, THEN)
  return 0
}

function purposeOf(name: string, first: FirstStart | undefined): string {
  if (first === undefined) return 'already'
  if (first.place === undefined) return 'to join the cluster'
  return first.place.of === name
    ? 'to take the place that the cluster keeps for it'
    : `to take the place of the member ${first.place.of}`
}

/** True if this host's node runs as a member. */
async function isServing(files: HostFiles): Promise<boolean> {
  const url = new URL([files.settings.url].flat()[0] as string)
  const token = files.has('status.token') ? files.read('status.token').trim() : undefined
  const headers = { Authorization: token && `Bearer ${token}` }
  const request = { method: 'GET', headers, onlyCa: files.read('ca.pem'), withinMs: OWN_NODE_MS } as const
  // A member that is not ready for a moment still knows its tokens. A node that waits to join knows none.
  for (const path of ['/health/ready', '/v1/cluster'])
    if ((await ask(url, { ...request, path }).catch(ignoreFault))?.status === 200) return true
  return false
}

/** Spends the invitation: for a new host, or one whose node has left, was removed or replaced, or has lost its disk. */
async function setUp({ given }: Invocation, invitation: Opened, host: HostSettings, files: HostFiles) {
  const { name, dataDirectory } = host.node
  const earlier = files.isSetUp ? files.settings : undefined
  if (earlier === undefined && hasData(dataDirectory))
    throw new UsageError(
      `the data directory ${dataDirectory} is in use, and a new member needs an empty one: move it aside, or choose another --data`,
    )
  await refuseUnfit(invitation, host)
  await files.prepare()
  // The key is on the disk before the member sees it, so this host can always ask again.
  const key = files.keep('join.key', () => randomBytes(32).toString('hex'))
  const granted = await redeem(invitation, key, name, earlier !== undefined)
  if (granted.isMember === undefined && hasData(dataDirectory))
    throw new UsageError(
      `the member at ${invitation.url.host} runs an older release, which does not tell whether ${name} is still a member: if it is, just start it; otherwise move ${dataDirectory} aside, and repeat this`,
    )
  const shared = Object.entries(granted.settings).filter(
    ([one]) => one in sharedSettings(host.node) && !(one in host.file),
  )
  const join = [...new Set([...granted.join, ...(host.file.join as string[])])]
  const file = { ...host.file, ...Object.fromEntries(shared), join }
  configOf(file)
  const own = { of: name, weight: !given.has('weight'), zone: !given.has('zone') }
  const place = host.node.place ?? (granted.isMember ? own : undefined)
  const keys = { secret: `${granted.secret}\n`, 'ca.key': granted.caKey, 'ca.pem': granted.ca }
  if (earlier !== undefined) {
    const texts = { ...keys, 'config.json': configText({ ...file, ...earlier, join }) }
    return files.renew(texts, { place, isAnew: granted.isMember === false })
  }
  for (const [one, content] of Object.entries(keys)) files.create(one as keyof typeof keys, content)
  files.commit(file, { place })
}

/** Throws if the members could not dial this host, or its node could not issue a certificate. */
async function refuseUnfit({ url, authorities }: Opened, { node }: HostSettings): Promise<void> {
  const loopback = [node.advertise, node.peerAdvertise].find(({ host }) => isLoopback(host))
  const isElsewhere = async () => (await listenError(url.hostname.replace(/^\[|\]$/g, ''), 0)) !== undefined
  if (loopback !== undefined && (await isElsewhere()))
    throw new UsageError(
      `the member at ${url.host} cannot reach ${loopback.host}: give the --address at which it reaches this host; the invitation was not used`,
    )
  refuseConstrainedCa(authorities.join(''), node)
}

/** A chat or a mail may have broken an invitation into several words. With - it is read from standard input. */
export async function pasted(operands: readonly string[]): Promise<string> {
  const given = operands.join('')
  return given === '-' ? text(process.stdin) : given
}

/** Throws UsageError, which quotes nothing of the text. */
export function opened(given: string, prefix?: string, command = 'invite'): Opened {
  try {
    const { address, code, authorities } = parseInvitation(given, prefix)
    return {
      url: new URL(`https://${hostPortText(reachableHostPort(address))}`),
      code: Buffer.from(code).toString('hex'),
      authorities: authorities.map((der) => String(new X509Certificate(der))),
    }
  } catch {
    throw new UsageError(
      `this is no ${command === 'invite' ? 'invitation' : 'code of a rotation'}, or it is cut off or followed by another word: copy all of the command that "rotunda ${command}" prints on a member`,
    )
  }
}

async function redeem(
  { url, code, authorities }: Opened,
  key: string,
  name: string,
  hasRun: boolean,
): Promise<Granted> {
  const body = Buffer.from(JSON.stringify({ code, key, name }))
  const request = {
    method: 'POST',
    path: '/v1/invitations/redeem',
    body,
    onlyCa: authorities.join(''),
  } as const
  const answer = await ask(url, request).catch((error: Error) => {
    throw new Fault(whyUnmatched(url.hostname) ?? whyNotReached(url, Object(error.cause).code))
  })
  const refused = errorBody(answer)
  if (refused?.code === 'UNAUTHENTICATED') {
    const next = hasRun ? `If ${name} is still a member, just start it. Otherwise make` : 'Make'
    throw new Fault(`${refused.message} ${next} a new one on a member: rotunda invite`)
  }
  return json<Granted>(answer, url, ['secret', 'ca', 'caKey', 'join', 'settings'])
}

export function whyNotReached({ host }: URL, code = 'no answer'): string {
  if (code === 'CERT_NOT_YET_VALID' || code === 'CERT_HAS_EXPIRED')
    return `the certificate of ${host} is not valid at ${new Date().toISOString()}: check the clocks of both machines`
  if (/CERT|SIGNATURE|SSL|EPROTO|INVALID_/.test(code))
    return `the server at ${host} has no certificate from the cluster's CA for that address (${code}), so the invitation was not sent`
  return `the member at ${host} cannot be reached (${code}): check that it runs, and the firewalls; then repeat this command`
}
