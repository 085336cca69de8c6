/** The data that a release is asked to store. A release that stores something new adds it here, and to `SINCE` in archive.ts. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import type { Has } from './archive.js'
import { ask, base64url } from './contents.js'
import {
  chosenUpdate,
  createNamed,
  incrementExactly,
  openAccounts,
  putExactly,
  putKeepingExpiry,
} from './repeated-writes.js'

const JSON_TYPE = { 'content-type': 'application/json' }
const FAR_AWAY = 'expiresAt=2999-01-31T12:00:00Z'
export const NINE_YEARS_MS = 9 * 365 * 86_400_000

/** Writes through the nodes in turn, so that contexts and documents name several actors. */
export class Sample {
  readonly #nodes: readonly TestNode[]
  readonly #has: Has
  #turn = 0

  constructor(nodes: readonly TestNode[], has: Has) {
    this.#nodes = nodes
    this.#has = has
  }

  /** Needs all members. */
  async write(): Promise<void> {
    await this.#writeProperties()
    await this.#writeValues()
    for (const [total, key] of [
      'ann/1',
      'ann/2',
      'ann/3',
      'ann/gone',
      'bo/1',
      'bo/2',
      'ü/1',
      'alone',
    ].entries())
      await until('the bucket takes writes', () =>
        this.#putJson('orders@grouped', key, { total: 9 - total }).then(
          () => true,
          () => false,
        ),
      )
    if (this.#has('expiry')) await this.#writeExpiring()
    if (this.#has('documents')) await this.#writeDocuments()
    if (this.#has('atomicKeys')) await this.#writeAtomicKeys()
    if (this.#has('exactUpdates')) await this.#updateExactly()
    if (this.#has('chosenNames')) await this.#outliveNames()
    if (this.#has('chosenUpdates')) await this.#updateUnderChosenName()
    if (this.#has('keptExpiry')) await this.#keepExpiry()
    if (this.#has('transactions')) await this.#transact()
    if (this.#has('indexes')) await this.#createIndexes()
  }

  /** Replaces, adds and deletes values. `round` tells the calls apart. Works while a member is down. */
  async change(round: 0 | 1): Promise<void> {
    for (let number = 4 * round; number < 4 * round + 4; number++) {
      await this.#replace(`order ${number}`, JSON.stringify({ status: 'paid', round }))
      await this.#putJson('values', `late ${number}`, { status: 'open' })
      await this.#send('DELETE', pathOf('values', `deleted ${number}`))
    }
    await this.#put('values', 'siblings', `of round ${round}`)
    await this.#putJson('orders@grouped', `ann/late ${round}`, { total: round })
    if (round === 0) await this.#send('DELETE', pathOf('orders@grouped', 'ann/gone'))
    if (this.#has('documents'))
      await this.#patch('cart', { increment: { milk: 1 }, add: { tags: [`round ${round}`] } })
  }

  async #writeProperties(): Promise<void> {
    await this.#send('PUT', '/v1/buckets/strict', '{"r":1,"w":"all","sloppy":false}')
    await this.#send('PUT', '/v1/buckets/reset', '{"r":"all"}')
    await this.#send('DELETE', '/v1/buckets/reset')
    if (this.#has('expiry'))
      await this.#send('PUT', '/v1/buckets/cache', '{"resolve":"newest","ttlSeconds":600}')
    await this.#put('strict', 'one', 'counted by owners')
  }

  async #writeValues(): Promise<void> {
    for (let number = 0; number < 10; number++) {
      await this.#putJson('values', `order ${number}`, { status: number % 3 ? 'open' : 'paid' })
      await this.#put('values', `deleted ${number}`, 'short life')
    }
    await this.#send('DELETE', pathOf('values', 'deleted 8'))
    await this.#send('DELETE', pathOf('values', 'deleted 9'))
    await this.#put('values', 'deleted 9', 'second life')
    for (const side of ['left', 'middle', 'right']) await this.#put('values', 'siblings', side)
    await this.#put('values', 'named', 'once', { 'rotunda-operation': 'named-put' })
    for (const bytes of [0, 1, 300_000])
      await this.#put('values', `${bytes} bytes`, Buffer.alloc(bytes, 'ab\0\xff', 'latin1'))
    for (const key of ['日本語', '..', 'a/b %2F+?#&', Buffer.of(0, 255, 128), 'x'.repeat(1024)])
      await this.#put('values', key, 'odd key')
    await this.#put(
      'values',
      'invisible',
      '{"text":"a\u200bb\u2028", "large":12345678901234567890}',
      JSON_TYPE,
    )
    await this.#put('values', 'headers', gzipSync('packed'), {
      'content-type': 'text/plain; charset=utf-8',
      'content-encoding': 'gzip',
      'rotunda-meta-author': 'ann',
    })
  }

  async #writeExpiring(): Promise<void> {
    await this.#send('PUT', `/v1/kv/values/expiring?${FAR_AWAY}`, 'far away')
    await this.#send('PUT', '/v1/kv/values/expired?ttl=0.001', 'gone')
    await this.#send('PUT', '/v1/kv/touched/one?ttl=30', 'kept')
    await this.#send('PATCH', `/v1/kv/touched/one?ttl=${NINE_YEARS_MS / 1000}`)
  }

  async #writeDocuments(): Promise<void> {
    await this.#putJson('values', 'put first', { milk: 5, tags: ['b', 'a'] })
    for (const key of ['cart', 'put first', 'emptied', 'begun again']) {
      for (const tag of ['x', 'y', 'z'])
        await this.#patch(key, {
          increment: { milk: 1, price: 0.5 },
          add: { tags: [tag] },
          set: { status: 'paid', to: { [tag]: [1, 2] } },
        })
      await this.#patch(key, { remove: { tags: ['y'] }, set: { to: { x: null } } })
    }
    await this.#patch('cart', { increment: { milk: 10 } }, { 'rotunda-operation': 'named-change' })
    for (const key of ['emptied', 'begun again']) await this.#send('DELETE', pathOf('values', key))
    await this.#patch('begun again', { increment: { milk: 1 } })
  }

  async #writeAtomicKeys(): Promise<void> {
    const create = async (key: string, id: number) => {
      const headers = { ...JSON_TYPE, 'if-none-match': '*' }
      return {
        'if-match': (await this.#send('PUT', `/v1/atomic/names/${key}`, `{"id":${id}}`, headers)).headers
          .etag!,
      }
    }
    await create('ann', 3)
    await create(`expiring?${FAR_AWAY}`, 2)
    await this.#send('PUT', '/v1/atomic/names/renamed', '{"id":1}', {
      ...JSON_TYPE,
      ...(await create('renamed', 4)),
    })
    await this.#send('DELETE', '/v1/atomic/names/deleted', undefined, await create('deleted', 5))
    for (const step of [1, 2, 4]) await this.#send('POST', `/v1/atomic/names/count?increment=${step}`)
  }

  async #updateExactly(): Promise<void> {
    await this.#put('values', 'exact', '0')
    await this.#patch('exact document', { increment: { count: 1 } })
    for (const node of this.#nodes) {
      await putExactly(node, 'exact', node.setup.name)
      await incrementExactly(node, 'exact document')
    }
  }

  /** Later writes displace these from what every release remembers. */
  async #outliveNames(): Promise<void> {
    await createNamed(this.#nodes[0]!)
    await this.#put('values', 'chosen', 'first', { 'rotunda-operation': 'event-1' })
    for (let count = 0; count < 40; count++) {
      await this.#replace('chosen', `${count}`, { 'rotunda-operation': `${count}~` })
      for (const key of ['chosen', 'made-up'])
        await this.#send('PUT', `/v1/atomic/names/${key}?unconditional=true`, `${count}`, {
          'rotunda-operation': `${count}~`,
        })
    }
  }

  /** Later updates displace the first from the 32 names that a plain key's version has. */
  async #updateUnderChosenName(): Promise<void> {
    const node = this.#nodes[0]!
    await this.#put('values', 'updated', '0')
    await putExactly(node, 'updated', 'first', chosenUpdate('first'))
    for (let count = 0; count < 40; count++)
      await putExactly(node, 'updated', `${count}`, { 'rotunda-operation': `${count}~` })
    await this.#patch('updated document', { increment: { count: 1 } })
    await incrementExactly(node, 'updated document', chosenUpdate('first'))
  }

  async #keepExpiry(): Promise<void> {
    await this.#send('PUT', `/v1/kv/values/kept?${FAR_AWAY}`, 'first')
    for (const node of this.#nodes) await putKeepingExpiry(node, node.setup.name)
  }

  /** The second transaction checks one key of the first, replaces one and deletes one. */
  async #transact(): Promise<void> {
    const { status, body } = await openAccounts(this.#nodes[0]!)
    if (status !== 200) throw new Error(`the transaction has failed: ${status} ${body}`)
    const checks = [{ bucket: 'names', key: 'bo', version: JSON.parse(`${body}`).written[0].version }]
    const writes = [
      { bucket: 'accounts', key: 'bo', value: btoa('15') },
      { bucket: 'accounts', key: 'closed', delete: true },
    ]
    await this.#send('POST', '/v1/transactions', JSON.stringify({ checks, writes }), JSON_TYPE)
  }

  async #createIndexes(): Promise<void> {
    const indexes = ['values/indexes/status', 'values/indexes/round', 'names/indexes/id?atomic=true']
    if (this.#has('groups')) indexes.push('orders@grouped/indexes/total?grouped=true')
    if (this.#has('indexesOfFields')) indexes.push('values/indexes/.status,.round')
    for (const index of indexes) {
      await this.#send('PUT', `/v1/buckets/${index}`)
      const list = `/v1/buckets/${index.replace(/indexes\/[\w.,]+(\?grouped=true)?/, 'indexes')}`
      for (const node of this.#nodes)
        await until(`${index} is built`, async () => {
          const listed = (await node.json<{ indexes: { ready: boolean }[] }>(list)).indexes
          return listed.length > 0 && listed.every(({ ready }) => ready)
        })
    }
    await this.#send('DELETE', '/v1/buckets/values/indexes/round')
  }

  async #replace(key: string, json: string, headers = {}): Promise<void> {
    const context = String((await this.#send('GET', pathOf('values', key))).headers['rotunda-context'])
    await this.#put('values', key, json, { ...JSON_TYPE, ...headers, 'rotunda-context': context })
  }

  #patch(key: string, change: object, headers = {}) {
    return this.#send('PATCH', pathOf('values', key), JSON.stringify(change), { ...JSON_TYPE, ...headers })
  }

  #putJson(bucket: string, key: string, value: object) {
    return this.#put(bucket, key, JSON.stringify(value), JSON_TYPE)
  }

  #put(bucket: string, key: string | Buffer, value: string | Buffer, headers = {}) {
    return this.#send('PUT', pathOf(bucket, key), value, headers)
  }

  #send(method: string, path: string, body?: string | Buffer, headers = {}) {
    const running = this.#nodes.filter(({ isRunning }) => isRunning)
    return ask(running[this.#turn++ % running.length]!, method, path, {
      headers,
      ...(body !== undefined && { body }),
    })
  }
}

function pathOf(bucket: string, key: string | Buffer): string {
  return `/v1/kv64/${base64url(bucket)}/${base64url(key)}`
}

/** Writes sessions and cached values with the client and the stores of a release. */
export async function writeWithStores(checkout: string, url: string): Promise<void> {
  const { exports } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
  const load = (name: string) => import(pathToFileURL(join(checkout, exports[name].default)).href)
  const [{ connect }, { RotundaStore }, { KeyvRotunda }] = await Promise.all(
    ['./client', './express-session', './keyv'].map(load),
  )
  const db = await connect(url, { timeoutMs: 60_000 })
  const sessions = new RotundaStore(db)
  const cookie = { originalMaxAge: NINE_YEARS_MS, expires: new Date(Date.now() + NINE_YEARS_MS) }
  for (const user of ['ann', 'bo']) await promisify(sessions.set).call(sessions, user, { cookie, user })
  await promisify(sessions.destroy).call(sessions, 'bo')
  const cache = new KeyvRotunda(db)
  await cache.set('keyv:lasting', 'one')
  await cache.set('keyv:expiring', 'two', NINE_YEARS_MS)
  await db.close()
}
