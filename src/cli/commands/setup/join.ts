/** `rotunda join`: fetches the secret and the CA with an invitation, and sets up this host. */
import { randomBytes, X509Certificate } from 'node:crypto'
import { rmSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { hasData } from '../../../assembly/data-directory.js'
import { Fault, UsageError } from '../../../config/errors.js'
import { sharedSettings } from '../../../config/node-config.js'
import { hostPortText, reachableHostPort } from '../../../config/parsers.js'
import type { Invocation } from '../../../config/settings.js'
import { parseInvitation } from '../../../formats/invitation.js'
import { ask, errorBody, json } from '../../remote/http.js'
import { HostFiles } from './host-files.js'
import { configOf, type FileSettings, hostSettings } from './host-settings.js'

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
}

const THEN = 'See it take its share of the data:\n  rotunda status'

export async function join(invocation: Invocation): Promise<number> {
  const [operand] = invocation.operands as [string]
  const invitation = opened(operand === '-' ? await text(process.stdin) : operand)
  const host = await hostSettings(invocation)
  const { name, place, dataDirectory } = host.node
  const files = new HostFiles(host)
  const { isSetUp } = files
  const isOfCluster =
    files.has('ca.pem') && invitation.authorities.some((pem) => files.read('ca.pem').includes(pem))
  if (!isOfCluster) files.refuseForeign('config.json', 'ca.pem')
  if (!isSetUp) {
    if (!isOfCluster && !files.has('join.key'))
      files.refuseForeign('secret', 'ca.key', 'status.token', 'admin.token')
    if (hasData(dataDirectory))
      throw new UsageError(
        `the data directory ${dataDirectory} is in use, and a new member needs an empty one: move it aside, or choose another --data`,
      )
    files.prepare()
    // The key is on the disk before the member sees it, so this host can always ask again.
    const key = files.keep('join.key', () => randomBytes(32).toString('hex'))
    const granted = await redeem(invitation, key, name)
    const shared = Object.entries(granted.settings).filter(
      ([one]) => one in sharedSettings(host.node) && !(one in host.file),
    )
    const file = {
      ...host.file,
      ...Object.fromEntries(shared),
      join: [...new Set([...granted.join, ...(host.file.join as string[])])],
    }
    configOf(file)
    files.create('secret', `${granted.secret}\n`)
    files.create('ca.key', granted.caKey)
    files.create('ca.pem', granted.ca)
    files.commit(file, { place })
  } else if (files.awaitsFirstJoin) files.orderFirstStart({ place })
  else if (place !== undefined || !hasData(dataDirectory))
    throw new UsageError(
      `${name} has been started before, and join changed nothing: to refill a lost disk, just start it; to join anew, move ${host.directory} aside and empty ${dataDirectory}`,
    )
  rmSync(files.path('join.key'), { force: true })
  await files.finish(`${name} is set up ${isSetUp ? 'already' : 'to join the cluster'}.`, THEN)
  return 0
}

/** Throws UsageError, which quotes nothing of the text. */
function opened(given: string): Opened {
  try {
    const { address, code, authorities } = parseInvitation(given)
    return {
      url: new URL(`https://${hostPortText(reachableHostPort(address))}`),
      code: Buffer.from(code).toString('hex'),
      authorities: authorities.map((der) => String(new X509Certificate(der))),
    }
  } catch {
    throw new UsageError(
      'this is no invitation, or it is cut off: copy all of the command that "rotunda invite" prints on a member',
    )
  }
}

async function redeem({ url, code, authorities }: Opened, key: string, name: string): Promise<Granted> {
  const body = Buffer.from(JSON.stringify({ code, key, name }))
  const request = {
    method: 'POST',
    path: '/v1/invitations/redeem',
    body,
    onlyCa: authorities.join(''),
  } as const
  const answer = await ask(url, request).catch((error: Error) => {
    throw new Fault(whyNotReached(url, Object(error.cause).code))
  })
  const refused = errorBody(answer)
  if (refused?.code === 'UNAUTHENTICATED')
    throw new Fault(`${refused.message} Make a new one on a member: rotunda invite`)
  return json<Granted>(answer, url, ['secret', 'ca', 'caKey', 'join', 'settings'])
}

function whyNotReached({ host }: URL, code = 'no answer'): string {
  if (code === 'CERT_NOT_YET_VALID' || code === 'CERT_HAS_EXPIRED')
    return `the certificate of ${host} is not valid at ${new Date().toISOString()}: check the clocks of both machines`
  if (/CERT|SIGNATURE|SSL|EPROTO|INVALID_/.test(code))
    return `the server at ${host} has no certificate from the cluster's CA for that address (${code}), so the invitation was not sent`
  return `the member at ${host} cannot be reached (${code}): check that it runs, and the firewalls; then repeat this command`
}
