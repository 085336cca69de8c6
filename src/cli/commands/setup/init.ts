/** `rotunda init`: sets up the first host of a new cluster. */
import { createPrivateKey } from 'node:crypto'
import { hasData } from '../../../assembly/data-directory.js'
import { limits } from '../../../common/limits.js'
import { UsageError } from '../../../config/errors.js'
import type { Invocation } from '../../../config/settings.js'
import { checkCertificate } from '../../../io/certificate.js'
import { readSecret } from '../../../io/secret.js'
import { canSign, keyPem, newAuthority, newKey } from '../../../io/x509.js'
import { HostFiles, randomText } from './host-files.js'
import { hostSettings, refuseConstrainedCa } from './host-settings.js'

const THEN = `Invite each other host:
  rotunda invite
Give each application a connection string:
  rotunda token create shop --scope read=carts,write=carts --connection-string`

export async function init(invocation: Invocation): Promise<number> {
  const host = await hostSettings(invocation)
  const { name, dataDirectory, tls } = host.node
  const files = new HostFiles(host)
  if (files.isSetUp) {
    await files.finish(`${name} is set up already.`, THEN)
    return 0
  }
  if (hasData(dataDirectory))
    throw new UsageError(
      `the data directory ${dataDirectory} is in use, and a new cluster needs an empty one: choose another --data`,
    )
  // A secret and a CA that the operator has put there are used. Those of a join that has not ended are another cluster's.
  if (files.has('join.key')) files.refuseForeign('secret')
  if (!files.has('secret')) files.refuseForeign('status.token', 'admin.token')
  if (!files.has('ca.key')) files.refuseForeign('ca.pem')
  const founds = files.has('secret') ? 'unless-called' : 'at-once'
  await files.prepare()
  files.keep('secret', () => `${randomText()}\n`)
  const key = files.keep('ca.key', () => keyPem(newKey()))
  const validity = {
    fromMs: Date.now() - limits.issuedValidityMs,
    untilMs: Date.now() + limits.authorityLifeMs,
  }
  files.keep('ca.pem', () => String(newAuthority(signingKey(key, files.path('ca.key')), validity)))
  readSecret(files.path('secret'))
  await checkCertificate(tls!)
  refuseConstrainedCa(files.read('ca.pem'), host.node)
  files.commit(host.file, { founds })
  await files.finish(`${name} is set up as the first host of a new cluster.`, THEN)
  return 0
}

function signingKey(pem: string, path: string) {
  try {
    const key = createPrivateKey(pem)
    if (canSign(key)) return key
  } catch {
    // The message below covers it.
  }
  throw new UsageError(`${path} holds no RSA or ECDSA key in PEM: move it aside`)
}
