/** One process with a limit of 5 at each path. Paths that end in `-open` let requests pass when the store fails. */
import fastifyRateLimit from '@fastify/rate-limit'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { open } from 'rotunda-client/client'
import { RotundaStore } from 'rotunda-client/express-rate-limit'
import { rotundaStore } from 'rotunda-client/fastify-rate-limit'
import { limiter } from './flexible-recipe.mjs'

const db = open(process.env.ROTUNDA_URL.split(','))
const windowMs = 3_600_000
const app = express().set('env', 'test')
const other = fastify()
await other.register(fastifyRateLimit, { store: rotundaStore(db), global: false })

for (const end of ['', '-open']) {
  const keyGenerator = ({ query }) => query.user
  const options = {
    windowMs,
    limit: 5,
    keyGenerator,
    passOnStoreError: end !== '',
    logger: { error() {}, warn() {} },
  }
  app.get(
    `/express${end}`,
    rateLimit({ ...options, store: new RotundaStore(db, { prefix: `express${end}:` }) }),
    (_, response) => response.end(),
  )
  const config = { rateLimit: { timeWindow: windowMs, max: 5, keyGenerator, skipOnError: end !== '' } }
  other.get(`/fastify${end}`, { config }, async () => '')
}

app.get('/flexible', ({ query }, response) =>
  limiter.consume(query.user).then(
    () => response.end(),
    (refusal) => response.sendStatus(refusal instanceof Error ? 500 : 429),
  ),
)
await other.ready()
app.use((request, response) => other.routing(request, response))
app.listen(Number(process.env.PORT), '127.0.0.1')
