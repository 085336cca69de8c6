/** A cluster of two nodes, the line between them, and the shop's server. The cart never passes through here. */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { startNode } from 'rotunda'
import { connect } from 'rotunda/client'
import { Line } from './line.js'
import { signIn, signOut, userOf } from './users.js'

const port = Number(process.env.PORT ?? 7410)
const HOSTS = [`localhost:${port}`, `127.0.0.1:${port}`]
const TOKEN_MS = Number(process.env.TOKEN_SECONDS ?? 900) * 1_000
/** The browser loads the client library straight from the package. */
const library = new URL('../', import.meta.resolve('rotunda/client'))
const page = new URL('page/', import.meta.url)
const TYPES = {
  html: 'text/html; charset=utf-8',
  css: 'text/css',
  js: 'text/javascript',
  svg: 'image/svg+xml',
}

const line = new Line()
const directory = mkdtempSync(join(tmpdir(), 'rotunda-cart-'))
process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
const secretFile = join(directory, 'secret')
writeFileSync(secretFile, randomBytes(32).toString('hex'), { mode: 0o600 })

/** Each node tells the others an address that leads over the line. */
async function startNodes(names) {
  const inner = names.map((_, place) => `127.0.0.1:${port + 3 + place}`)
  const outer = names.map((_, place) => `127.0.0.1:${port + 5 + place}`)
  for (const place of names.keys()) await line.lead(port + 5 + place, port + 3 + place)
  const start = (name, place) =>
    startNode({
      name,
      engine: 'memory',
      requireAuth: true,
      secretFile,
      listen: `127.0.0.1:${port + 1 + place}`,
      peerListen: inner[place],
      peerAdvertise: outer[place],
      join: outer,
    })
  return Promise.all(names.map(start))
}

/** What an operator does once. The shop's own token reaches all carts, and never leaves this server. */
async function createShopToken({ url }) {
  const rotunda = fileURLToPath(new URL('native/rotunda.cjs', import.meta.resolve('rotunda/package.json')))
  const command = 'token create shop --scope read=carts,write=carts'.split(' ')
  const flags = ['--secret-file', secretFile, '--url', url]
  const { stdout } = await promisify(execFile)(process.execPath, [rotunda, ...command, ...flags])
  return stdout.trim()
}

/** A token for the user's own cart, and for nothing else. */
function tokenFor(user) {
  return db.narrowToken({
    subject: user,
    ttlMs: TOKEN_MS,
    allow: [{ bucket: 'carts', key: user, write: true }],
  })
}

function sendJson(response, content) {
  response.writeHead(200, { 'Content-Type': 'application/json', 'Cache-Control': 'no-store' })
  response.end(JSON.stringify(content))
}

function fileOf(path) {
  if (path === '/') return new URL('index.html', page)
  const [, folder, file] = /^\/(page|rotunda)\/((?:[\w-]+\/)*[\w-]+\.\w+)$/.exec(path) ?? []
  return file && new URL(file, folder === 'page' ? page : library)
}

async function answer(request, response) {
  const { method, url, headers } = request
  // Any site can make a browser send requests here, also under its own name (DNS rebinding).
  if (
    !HOSTS.includes(headers.host) ||
    (headers.origin ?? `http://${headers.host}`) !== `http://${headers.host}`
  )
    return response.writeHead(403).end()
  const { pathname, searchParams } = new URL(url, 'http://localhost')
  const user = userOf(request)
  if (pathname === '/user') return sendJson(response, { user })
  if (method === 'POST' && pathname === '/sign-in') return signIn(request, response)
  if (method === 'POST' && pathname === '/sign-out') return signOut(request, response)
  if (method === 'POST' && pathname === '/token')
    return user === null ? response.writeHead(401).end() : sendJson(response, await tokenFor(user))
  if (pathname === '/line') {
    if (method === 'POST') line.isCut = searchParams.get('cut') === 'true'
    return sendJson(response, { isCut: line.isCut, nodes: nodes.map(({ name, url }) => ({ name, url })) })
  }
  const file = fileOf(pathname)
  const bytes = file && (await readFile(file).catch(() => undefined))
  if (bytes === undefined) return response.writeHead(404).end()
  response.setHeader('Content-Type', TYPES[file.pathname.split('.').at(-1)] ?? 'text/plain')
  response.end(bytes)
}

const nodes = await startNodes(['n1', 'n2']).catch((error) => {
  console.error(
    `${error.message}\nThe example takes the ports from ${port} to ${port + 6}. PORT=… sets the first of others.`,
  )
  process.exit(1)
})
const db = await connect(
  nodes.map(({ url }) => url),
  { token: await createShopToken(nodes[0]) },
)
const server = createServer((request, response) =>
  answer(request, response).catch((error) => response.writeHead(500).end(error.message)),
)
server.listen(port, '127.0.0.1', () => {
  console.log(`The cart is at http://localhost:${port}. Ctrl-C stops it.`)
})

for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, async () => {
    server.close()
    await db.close()
    await Promise.all(nodes.map((node) => node.stop()))
    process.exit()
  })
