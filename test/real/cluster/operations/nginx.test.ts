/** The manual's example for nginx, in front of stand-ins for nodes that answer as the test says. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { ROOT } from '../../../house/repository.js'
import { needing } from '../../../support/needing.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { http } from '../../../support/processes/http.js'
import { until } from '../../../support/processes/until.js'
import { scratchFolder } from '../../../support/scratch.js'

const hasNginx = process.platform !== 'win32' && spawnSync('nginx', ['-v']).status === 0
const withNginx = needing('nginx', hasNginx, test.serial)
const EXAMPLE = /```nginx\n(.*?)```/s.exec(readFileSync(join(ROOT, 'docs/operate/proxies.md'), 'utf8'))![1]!

/** Returns a function that sends a request through nginx. It gives the status, and how many nodes got the request. */
async function proxy(t: ExecutionContext, statusOf: (node: number, path: string) => number) {
  let reached = 0
  const ports = await Promise.all(
    [1, 2, 3].map(async (node) => {
      const server = createServer((request, response) => {
        reached++
        request.resume().on('end', () => response.writeHead(statusOf(node, request.url!)).end())
      }).listen(0, '127.0.0.1')
      t.teardown(() => server.close().closeAllConnections())
      await once(server, 'listening')
      return (server.address() as AddressInfo).port
    }),
  )
  const [port] = await freePorts(1)
  const folder = scratchFolder(t)
  const example = EXAMPLE.replace(/10\.0\.0\.(\d):7400/g, (_, node) => `127.0.0.1:${ports[node - 1]}`)
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${folder};`,
  )
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid ${folder}/pid; events {}
    http { access_log off; ${paths.join(' ')}\n${example.replace('listen 80', `listen 127.0.0.1:${port}`)} }`,
  )
  const nginx = spawn('nginx', ['-e', join(folder, 'errors'), '-c', join(folder, 'nginx.conf')], {
    stdio: 'ignore',
  })
  t.teardown(() => nginx.kill())
  const send = async (method: string, path: string) => {
    reached = 0
    const { status } = await http(method, `http://127.0.0.1:${port}${path}`)
    return { status, reached }
  }
  await until('nginx listens', () => send('POST', '/').then(Boolean, () => false))
  return send
}

for (const method of ['GET', 'PUT', 'DELETE'])
  withNginx(`no ${method} fails beside a node that is starting`, async (t) => {
    const send = await proxy(t, (node) => (node === 2 ? 503 : 200))
    for (let turn = 0; turn < 6; turn++) t.like(await send(method, '/v1/kv/b/k'), { status: 200 })
  })

withNginx('a request that every node refuses fails no other, and no increment is repeated', async (t) => {
  const send = await proxy(t, (_, path) => (path.includes('all') ? 503 : 200))
  for (const method of ['POST', 'PATCH'])
    t.deepEqual(await send(method, '/v1/kv/b/k?w=all'), { status: 503, reached: 1 })
  for (let turn = 0; turn < 3; turn++) {
    t.deepEqual(await send('GET', '/v1/kv/b/k?r=all'), { status: 503, reached: 3 })
    t.deepEqual(await send('GET', '/v1/kv/b/k'), { status: 200, reached: 1 })
  }
})
