/** Commands trust each CA file that a node can issue its certificate from. */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import { tlsOptions, useCa } from '../../../src/cli/remote/credentials.js'
import { ask } from '../../../src/cli/remote/http.js'
import { certificateOf } from '../../../src/io/certificate.js'
import { Certificates } from '../../support/model/certificates.js'

const made = new Certificates((remove) => test.after.always(remove))

test('an intermediate CA is trusted without its root, also if it shares a line with another', async (t) => {
  const [own, sibling] = ['own', 'sibling'].map((name) =>
    made.make(name, { isAuthority: true, subject: `/CN=${name}` }),
  )
  const bytes = { certificate: readFileSync(own!.certificate), key: readFileSync(own!.key) }
  const { options } = certificateOf({ ...own!, issuesFor: ['127.0.0.1'] }, bytes, Date.now())
  const server = createServer(options, (_, response) => response.end())
  t.teardown(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = new URL(`https://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const request = { method: 'GET', path: '/', withinMs: 600_000 } as const
  useCa(sibling!.certificate)
  await t.throwsAsync(ask(url, request), { message: /not trusted/ })
  writeFileSync(made.path('both.pem'), `${tlsOptions().ca!.trimEnd()}${bytes.certificate}`)
  useCa(made.path('both.pem'))
  t.like(await ask(url, request), { status: 200 })
})
