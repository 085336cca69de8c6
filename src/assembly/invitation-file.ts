/** Gives a member's invitations their file in the data directory, and what they hand to a new host. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type NodeConfig, sharedSettings } from '../config/node-config.js'
import type { RenewedCertificate } from '../io/certificate.js'
import { writeDurably } from '../io/durable-file.js'
import { jsonOrUndefined } from '../io/plain-json.js'
import type { InvitationPorts, InvitationRecord } from '../server/invitations.js'

/** Undefined unless this is the primary process of a member with `tls: auto`. */
export async function invitationPorts(
  config: NodeConfig,
  certificate: RenewedCertificate | undefined,
): Promise<InvitationPorts | undefined> {
  if (!certificate?.isIssued || config.core !== undefined) return undefined
  const path = join(config.dataDirectory, 'invitations')
  // Without the file, or with a damaged one, no invitation is valid.
  const found = jsonOrUndefined(await readFile(path, 'utf8').catch(() => ''))
  return {
    stored: Array.isArray(found) && found.every(isRecord) ? found : [],
    save: (records) => writeDurably(path, `${JSON.stringify(records)}\n`),
    authority: () => certificate.authority,
    settings: sharedSettings(config),
  }
}

function isRecord(value: unknown): value is InvitationRecord {
  const { hash, endsMs, hosts, uses } = Object(value)
  const isUse = (use: unknown) =>
    [Object(use).name, Object(use).keyHash].every((one) => typeof one === 'string')
  return (
    typeof hash === 'string' &&
    [endsMs, hosts].every(Number.isSafeInteger) &&
    Array.isArray(uses) &&
    uses.every(isUse)
  )
}
