/** Starts three nodes and serves the page. The list never passes through here: browsers talk to the nodes. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { connect } from 'rotunda/client'
import { NodeProcess } from './node-process.js'

const port = Number(process.env.PORT ?? 7420)
const HOSTS = [`localhost:${port}`, `127.0.0.1:${port}`]
const TYPES = { '.html': 'text/html', '.css': 'text/css', '.js': 'text/javascript', '.svg': 'image/svg+xml' }
/** The browser loads the client library straight from the package. */
const library = new URL('../', import.meta.resolve('rotunda/client'))
const page = new URL('page/', import.meta.url)

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop(0))
const directory = mkdtempSync(join(tmpdir(), 'rotunda-board-'))
const secret = join(directory, 'secret')
writeFileSync(secret, randomBytes(32).toString('hex'), { mode: 0o600 })

const peers = [4, 5, 6].map((offset) => `127.0.0.1:${port + offset}`)
const nodes = ['n1', 'n2', 'n3'].map(
  (name, place) =>
    new NodeProcess(name, `127.0.0.1:${port + 1 + place}`, [
      ...['--data', join(directory, name), '--secret-file', secret],
      ...['--peer-listen', peers[place], '--join', peers.join()],
    ]),
)

async function answer({ method, url, headers }, response) {
  // Any site can make a browser send requests here, also under its own name (DNS rebinding).
  const isOwn =
    HOSTS.includes(headers.host) && (method === 'GET' || headers.origin === `http://${headers.host}`)
  if (!isOwn) return response.writeHead(403).end()
  const [path] = url.split('?')
  if (method === 'GET' && path === '/nodes')
    return response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(nodes))
  if (method === 'GET') return sendFile(path === '/' ? '/index.html' : path, response)
  const [, name, action] = /^\/nodes\/(\w+)\/(kill|start)$/.exec(path) ?? []
  const node = nodes.find((each) => each.name === name)
  if (method !== 'POST' || !node) return response.writeHead(404).end()
  await node[action]()
  response.writeHead(204).end()
}

async function sendFile(path, response) {
  const [, isLibrary, file] = /^\/(rotunda\/)?((?:[\w-]+\/)*[\w-]+\.\w+)$/.exec(path) ?? []
  const type = TYPES[extname(path)]
  const bytes = file && type && (await readFile(new URL(file, isLibrary ? library : page)).catch(() => {}))
  if (!bytes) return response.writeHead(404).end()
  response.writeHead(200, { 'Content-Type': type, 'X-Frame-Options': 'DENY' }).end(bytes)
}

async function stop(code) {
  server.close().closeAllConnections()
  await Promise.all(nodes.map((node) => node.kill()))
  rmSync(directory, { recursive: true, force: true })
  process.exit(code)
}

const server = createServer(answer)
try {
  await once(server.listen(port, '127.0.0.1'), 'listening')
  console.log('Starting three nodes …')
  await Promise.all(
    nodes.map(async (node) => {
      if (!(await node.start())) throw new Error(`${node.name} did not start.`)
    }),
  )
  const db = await connect(`http://127.0.0.1:${port + 1}`, { timeoutMs: 30_000 })
  await db
    .documents('items')
    .index('done')
    .create()
    .finally(() => db.close())
  console.log(`The board is at http://localhost:${port}. Open it in two windows. Ctrl-C stops it.`)
} catch (error) {
  // After Ctrl-C the server is closed, and the nodes have ended for that reason.
  if (server.listening || error.code)
    console.error(
      `${error.message}\nThe example takes the ports ${port} to ${port + 6}. PORT=… sets the first.`,
    )
  await stop(1)
}
