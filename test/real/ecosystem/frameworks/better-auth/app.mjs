/** A replica with magic links. Its users are fixed, since replicas share no database here. `/link` shows the last link that it has sent. */
import { createServer } from 'node:http'
import { betterAuth } from 'better-auth'
import { memoryAdapter } from 'better-auth/adapters/memory'
import { toNodeHandler } from 'better-auth/node'
import { magicLink } from 'better-auth/plugins/magic-link'
import { rotundaStorage } from 'rotunda-client/better-auth'
import { open } from 'rotunda-client/client'

const userOf = (name, image) => {
  const times = { createdAt: new Date(0), updatedAt: new Date(0) }
  return { id: name, name, email: `${name}@example.com`, emailVerified: true, image, ...times }
}
const user = [userOf('alice'), userOf('bob', `data:image/png;base64,${'A'.repeat(200_000)}`)]
const links = []

const handle = toNodeHandler(
  betterAuth({
    baseURL: `http://127.0.0.1:${process.env.PORT}`,
    secret: 'f3Kq9vXz7Lm2Rt8Wb5Nc1Hy6Jd4Ps0Ga',
    database: memoryAdapter({ user, account: [], session: [], verification: [] }),
    secondaryStorage: rotundaStorage(open(process.env.ROTUNDA_URL.split(','))),
    rateLimit: { enabled: true, customRules: { '/ok': { window: 3_600, max: 5 } } },
    plugins: [
      magicLink({ sendMagicLink: ({ token }) => links.push(token), rateLimit: { window: 60, max: 1_000 } }),
    ],
    telemetry: { enabled: false },
  }),
)

createServer((request, response) =>
  request.url === '/link' ? response.end(links.pop()) : handle(request, response),
).listen(process.env.PORT, '127.0.0.1')
