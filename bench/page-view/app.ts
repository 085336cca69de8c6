/** The application of the benchmark: Express with a rate limit and a session. Arguments: the store, the port, its servers. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { packages } from './packages.js'

interface Request extends IncomingMessage {
  readonly session: { user?: string; views?: number }
}

interface Application {
  use(middleware: unknown): void
  get(path: string, handler: (request: Request, response: ServerResponse) => void): void
  listen(port: number, host: string): Server
}

const [store, port, servers, build] = process.argv.slice(2) as [string, string, string, string]
const { express, session, rateLimit, redis, connectRedis, rateLimitRedis } = await packages()

async function stores(): Promise<{ sessions?: unknown; limits?: unknown }> {
  if (store === 'memory') return {}
  if (store === 'redis') {
    const client = await redis.createClient({ url: servers }).connect()
    const sendCommand = (...command: string[]) => client.sendCommand(command)
    return {
      sessions: new connectRedis.RedisStore({ client }),
      limits: new rateLimitRedis.RedisStore({ sendCommand }),
    }
  }
  const load = (file: string) => import(pathToFileURL(join(resolve(build), 'dist/src', file)).href)
  const db = await (await load('client/node.js')).connect(servers.split(','))
  return {
    sessions: new (await load('adapters/sessions/express-session.js')).RotundaStore(db),
    limits: new (await load('adapters/rate-limits/express-rate-limit.js')).RotundaStore(db),
  }
}

const { sessions, limits } = await stores()
const userOf = ({ headers }: IncomingMessage) => headers['x-user'] as string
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
app.listen(Number(port), '127.0.0.1').keepAliveTimeout = 0
