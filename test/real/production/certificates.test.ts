/** The certificates that docs/reference/certificates.md makes, checked as strictly as by Python from 3.13 on. */
import { execFileSync, spawnSync } from 'node:child_process'
import type { ExecutionContext } from 'ava'
import { needing } from '../../support/needing.js'
import { scratchFolder } from '../../support/scratch.js'
import { MANUAL } from './manual.js'

const version = spawnSync('sh', ['-c', 'openssl version'], { encoding: 'utf8' }).stdout ?? ''
const withOpenssl = needing('OpenSSL 3', /^OpenSSL [3-9]/.test(version))

/** The commands of the manual of 0.10.0. */
const WITHOUT_KEY_USAGE = `
openssl req -x509 -newkey rsa:2048 -noenc -days 3650 -subj /CN=rotunda-ca -keyout ca.key -out ca.pem
mkdir 10.0.0.1
openssl req -x509 -newkey rsa:2048 -noenc -days 365 -subj /CN=10.0.0.1 -CA ca.pem -CAkey ca.key \\
  -addext subjectAltName=IP:10.0.0.1 -addext basicConstraints=CA:FALSE \\
  -keyout 10.0.0.1/node.key -out 10.0.0.1/node.pem`

function shell(t: ExecutionContext): (script: string) => string {
  const cwd = scratchFolder(t)
  return (script) => execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8', stdio: 'pipe' })
}

const verify = (flags: string) => `openssl verify ${flags} -verify_ip 10.0.0.1 10.0.0.1/node.pem`

withOpenssl("the manual's certificate passes a strict check, as a server's and as a client's", (t) => {
  const run = shell(t)
  run(MANUAL.makeCa + MANUAL.makeCertificate)
  for (const purpose of ['sslserver', 'sslclient'])
    t.regex(run(verify(`-x509_strict -purpose ${purpose} -CAfile ca.pem`)), /: OK/)
})

withOpenssl('a CA that is issued again with key usage keeps its certificates, old and new', (t) => {
  const run = shell(t)
  const strictly = verify('-x509_strict -CAfile ca.pem')
  run(`${WITHOUT_KEY_USAGE}; cp ca.pem old.pem`)
  t.throws(() => run(strictly), { message: /does not include key usage/ })
  run(MANUAL.reissueCa)
  t.regex(run(strictly), /: OK/)
  run(MANUAL.makeCertificate)
  t.regex(run(verify('-CAfile old.pem')), /: OK/)
})
