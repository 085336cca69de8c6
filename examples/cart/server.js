/** A cluster of two nodes, the line between them, and the page. */
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { startNode } from 'rotunda'
import { Line } from './line.js'

const port = Number(process.env.PORT ?? 7410)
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

/** Each node tells the others an address that leads over the line. */
async function startNodes(names) {
  const inner = names.map((_, place) => `127.0.0.1:${port + 3 + place}`)
  const outer = names.map((_, place) => `127.0.0.1:${port + 5 + place}`)
  for (const place of names.keys()) await line.lead(port + 5 + place, port + 3 + place)
  const start = (name, place) =>
    startNode({
      name,
      engine: 'memory',
      listen: `127.0.0.1:${port + 1 + place}`,
      peerListen: inner[place],
      peerAdvertise: outer[place],
      join: outer,
    })
  return Promise.all(names.map(start))
}

function fileOf(path) {
  if (path === '/') return new URL('index.html', page)
  const [, folder, file] = /^\/(page|rotunda)\/((?:[\w-]+\/)*[\w-]+\.\w+)$/.exec(path) ?? []
  return file && new URL(file, folder === 'page' ? page : library)
}

async function answer({ method, url }, response) {
  const { pathname, searchParams } = new URL(url, 'http://localhost')
  if (pathname === '/line') {
    if (method === 'POST') line.isCut = searchParams.get('cut') === 'true'
    response.setHeader('Content-Type', 'application/json')
    return response.end(
      JSON.stringify({ isCut: line.isCut, nodes: nodes.map(({ name, url }) => ({ name, url })) }),
    )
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
const server = createServer(answer).listen(port, '127.0.0.1', () => {
  console.log(`The cart is at http://localhost:${port}. Ctrl-C stops it.`)
})

for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, async () => {
    server.close()
    await Promise.all(nodes.map((node) => node.stop()))
    process.exit()
  })
