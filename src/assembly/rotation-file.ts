/**
 * The file `rotation` in a member's data directory, which exists while `rotunda rotate` replaces the secret and the CA.
 *
 * The host's own files get the new keys at once, and this one keeps what the old ones are still needed for. It lies
 * where the node may write, so one command can end the rotation on all hosts, and leaves no old key on any.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { CertificateError } from '../io/certificate.js'
import { jsonOrUndefined } from '../io/plain-json.js'
import { whyUnreadable } from '../io/text-file.js'
import { ROTATION_FIELDS, type Rotation } from '../server/rotation.js'

export function rotationPath(dataDirectory: string): string {
  return join(dataDirectory, 'rotation')
}

/** Undefined if there is none. Throws CertificateError. */
export async function readRotation(path: string): Promise<Rotation | undefined> {
  const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw new CertificateError(`the file ${path} ${whyUnreadable(error)}`)
  })
  if (text === undefined) return undefined
  const found = Object(jsonOrUndefined(text))
  if (ROTATION_FIELDS.every((field) => typeof found[field] === 'string' && found[field] !== '')) return found
  throw new CertificateError(`${path} is damaged: delete it, and repeat this host's "rotunda rotate"`)
}
