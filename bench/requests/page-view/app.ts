/**
 * The application of the benchmark: Express with a rate limit and a session, once for each store. They share a process,
 * so that Express is equally warm for all. Its argument is a list of `Served`, as JSON.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { packages } from './packages.js'
import type { Store } from './stores.js'

export type Served = Store & { readonly port: number }

interface Request extends IncomingMessage {
  readonly session: { user?: string; views?: number }
}

interface Application {
  use(middleware: unknown): void
  get(path: string, handler: (request: Request, response: ServerResponse) => void): void
  listen(port: number, host: string): Server
}

type Adapters = Promise<{ sessions?: unknown; limits?: unknown }>

const { express, session, rateLimit, redis, connectRedis, rateLimitRedis } = await packages()

/** With replicas, each write is followed by a WAIT in the same packet. */
async function onRedis({ ports }: Store): Adapters {
  const client = await redis.createClient({ url: `redis://127.0.0.1:${ports[0]}` }).connect()
  const replicated = async (write: Promise<unknown>) =>
    ports.length === 1 ? write : (await Promise.all([write, client.sendCommand(['WAIT', '1', '0'])]))[0]
  for (const name of ['set', 'expire'] as const) {
    const write = client[name].bind(client)
    client[name] = (...given) => replicated(write(...given))
  }
  const sendCommand = (...command: string[]) => replicated(client.sendCommand(command))
  return {
    sessions: new connectRedis.RedisStore({ client }),
    limits: new rateLimitRedis.RedisStore({ sendCommand }),
  }
}

async function onRotunda({ ports, build }: Store): Adapters {
  const load = (file: string) => import(pathToFileURL(join(resolve(build!), 'dist/src', file)).href)
  const db = await (await load('client/node.js')).connect(ports.map((port) => `http://127.0.0.1:${port}`))
  return {
    sessions: new (await load('adapters/sessions/express-session.js')).RotundaStore(db),
    limits: new (await load('adapters/rate-limits/express-rate-limit.js')).RotundaStore(db),
  }
}

const ADAPTERS = { memory: async (): Adapters => ({}), redis: onRedis, rotunda: onRotunda }
const userOf = ({ headers }: IncomingMessage) => headers['x-user'] as string

for (const served of JSON.parse(process.argv[2]!) as Served[]) {
  const { sessions, limits } = await ADAPTERS[served.kind](served)
  const app: Application = express()
  app.use(
    rateLimit({ ...(limits ? { store: limits } : {}), limit: 1e6, windowMs: 60_000, keyGenerator: userOf }),
  )
  const cookie = { maxAge: 3_600_000 }
  app.use(session({ store: sessions, secret: 'benchmark', resave: false, saveUninitialized: false, cookie }))
  app.get('/reads', ({ session }, response) => response.end(`${session.user} ${session.views}`))
  app.get('/changes', (request, response) => {
    const { session } = request
    Object.assign(session, { user: userOf(request), views: (session.views ?? 0) + 1 })
    response.end(`${session.user} ${session.views}`)
  })
  app.listen(served.port, '127.0.0.1').keepAliveTimeout = 0
}
