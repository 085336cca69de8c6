/** `rotunda invite`, `invite list` and `invite revoke`. Each member has its own invitations, so the last two ask all. */
import { randomBytes, X509Certificate } from 'node:crypto'
import { isCoreName } from '../../../common/core-names.js'
import type { ClusterJson } from '../../../common/status/cluster-json.js'
import { Fault, UsageError } from '../../../config/errors.js'
import type { Invocation, Settings } from '../../../config/settings.js'
import { currentMembers, urlOf } from '../../../diagnostics/members.js'
import { CODE_BYTES, invitationText } from '../../../formats/invitation.js'
import { readSecret } from '../../../io/secret.js'
import { hashOf, proofOf } from '../../../server/access.js'
import { ask, askJson, json, postJson } from '../../remote/http.js'
import { printError, printJson, printLine, table } from '../../terminal.js'

interface Shown {
  readonly id: string
  readonly endsAt: string
  readonly hosts: number
  readonly usedBy: readonly string[]
}

const PATH = '/v1/invitations'

/** Only a hash of the code is sent. */
export async function invite({ settings }: Invocation): Promise<number> {
  const { url, secretFile, hosts, validFor: validSeconds } = settings
  if (secretFile === undefined)
    throw new UsageError(
      "invite needs the cluster's secret: run it as root on a member, with --config /etc/rotunda/config.json",
    )
  const code = randomBytes(CODE_BYTES)
  const body = Buffer.from(JSON.stringify({ hash: hashOf(code.toString('hex')), hosts, validSeconds }))
  const proof = proofOf(Buffer.from(readSecret(secretFile).keys[0]!), 'POST', PATH, body)
  const headers = { Authorization: `Rotunda-Secret ${proof.toString('base64url')}` }
  const answer = await ask(url, { method: 'POST', path: PATH, headers, body })
  const { address, ca, ...made } = json<Shown & { address: string; ca: string }>(answer, url, [
    'id',
    'address',
    'ca',
  ])
  const authorities = ca.split(/(?=-----BEGIN)/).map((pem) => new X509Certificate(pem).raw)
  const invitation = invitationText({ address, code, authorities })
  if (settings.json) await printJson({ ...made, invitation })
  else {
    await printLine(`rotunda join ${invitation}`)
    const who = hosts === 1 ? 'one host' : `${hosts} hosts`
    printError(
      `run that on the new host, with its --address. It admits ${who} until ${made.endsAt}; keep it secret`,
    )
    printError(`to take it back: rotunda invite revoke ${made.id}`)
  }
  return 0
}

export async function listInvitations({ settings }: Invocation): Promise<number> {
  const { found, unheard } = await invitationsOfAll(settings)
  const rows = found.map(({ id, member, endsAt, hosts, usedBy }) => [
    ...[id, member, endsAt.slice(0, 'YYYY-MM-DDThh:mm'.length).replace('T', ' ')],
    ...[`${usedBy.length} of ${hosts}`, usedBy.join(' ')],
  ])
  if (settings.json) await printJson(found.map(({ url: _, ...shown }) => shown))
  else await printLine(table(['ID', 'MEMBER', 'EXPIRES', 'USED', 'BY'], rows))
  for (const reason of unheard) printError(`warning: ${reason}`)
  return 0
}

export async function revokeInvitation({ settings, operands: [id] }: Invocation): Promise<number> {
  const { found, unheard } = await invitationsOfAll(settings)
  const url = found.find((one) => one.id === id)?.url
  if (url === undefined)
    throw new Fault(
      ['no valid invitation was found with this id: see "rotunda invite list"', ...unheard].join('; '),
    )
  const revoked = json<Shown>(await postJson(url, `${PATH}/revoke`, { id }), url, ['id', 'usedBy'])
  const kept = revoked.usedBy.length === 0 ? '' : ` It has given the secret to ${revoked.usedBy.join(', ')}.`
  await (settings.json ? printJson(revoked) : printLine(`${id} is revoked.${kept}`))
  return 0
}

async function invitationsOfAll({ url }: Settings) {
  const { members, self } = await askJson<ClusterJson>(url, { method: 'GET', path: '/v1/cluster' }, [
    'members',
  ])
  const unheard: string[] = []
  const hosts = currentMembers(members).filter(({ name, tls }) => tls && !isCoreName(name))
  const lists = hosts.map(async (member) => {
    const isAsked = member.id === self
    const at = isAsked ? url : new URL(urlOf(member))
    try {
      const answer = await askJson<{ invitations: Shown[] }>(at, { method: 'GET', path: PATH }, [
        'invitations',
      ])
      return answer.invitations.map((one) => ({ ...one, member: member.name, url: at }))
    } catch (error) {
      if (isAsked || !(error instanceof Fault)) throw error
      unheard.push(`the invitations of ${member.name} are unknown: ${error.message}`)
      return []
    }
  })
  return { found: (await Promise.all(lists)).flat(), unheard }
}
