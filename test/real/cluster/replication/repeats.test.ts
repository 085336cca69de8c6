/** Puts that a proxy repeats, and puts that replace all versions, on real nodes. */
import test from 'ava'
import { onPosix } from '../../../support/on-posix.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { http, kv, type Reply } from '../../../support/processes/http.js'
import { RepeatingProxy } from '../../../support/processes/repeating-proxy.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

const BUCKET = 'repeats'

function put(base: string, key: string, body: string, query = '', context?: Reply): Promise<Reply> {
  const seen = context === undefined ? {} : { 'Rotunda-Context': String(context.headers['rotunda-context']) }
  return http('PUT', kv(base, BUCKET, key, query), {
    body,
    headers: { 'Content-Type': 'text/plain', ...seen },
  })
}

function values({ status, headers, body }: Reply): string[] {
  const isList = String(headers['content-type']).startsWith('application/json')
  if (status === 200 && !isList) return [body.toString()]
  const { versions } = JSON.parse(body.toString()) as { versions: { value: string }[] }
  return versions.map(({ value }) => atob(value)).sort()
}

test.serial(
  'an answer is lost and the put goes to the next node: every node shows one version',
  async (t) => {
    const cluster = await ProcessCluster.start(t)
    const urls = cluster.nodes.map(({ url }) => url)
    const proxy = await RepeatingProxy.start(t, urls)
    const shown = async (key: string) =>
      Promise.all(urls.map(async (url) => values(await http('GET', kv(url, BUCKET, key)))))

    for (let time = 0; time < 5; time++) t.is((await put(proxy.url, 'blind', 'milk')).status, 204)
    t.deepEqual(await shown('blind'), [['milk'], ['milk'], ['milk']])
    t.is((await http('GET', kv(proxy.url, BUCKET, 'blind'))).status, 200)

    // Its client goes on from the answer that it got, and never knew of the other one.
    let answer = await put(proxy.url, 'cart', '1', '?w=all')
    for (const value of ['2', '3', '4']) answer = await put(proxy.url, 'cart', value, '?w=all', answer)
    t.deepEqual(await shown('cart'), [['4'], ['4'], ['4']])

    // It replaces its own first attempt, and with it nothing that is not there any more.
    await put(urls[0]!, 'replaced', 'old')
    t.is((await put(proxy.url, 'replaced', 'new', '?replace=true')).status, 204)
    t.deepEqual(await shown('replaced'), [['new'], ['new'], ['new']])

    // More of them than a key may have versions.
    const many = Array.from({ length: 80 }, () => put(proxy.url, 'many', 'same'))
    t.deepEqual(new Set((await Promise.all(many)).map(({ status }) => status)), new Set([204]))
    t.deepEqual(await shown('many'), [['same'], ['same'], ['same']])
    t.true(proxy.lost.every((status) => status === 204))
    t.is(proxy.lost.length, 5 + 4 + 1 + 80)
  },
)

test.serial('replace=true one after the other leaves one value, whichever node takes it', async (t) => {
  // With five nodes two of them do not own the key, and pass the put on.
  const cluster = await ProcessCluster.start(t, { nodes: 5, flags: ['--engine', 'memory'] })
  const urls = cluster.nodes.map(({ url }) => url)
  for (const key of ['a', 'b', 'c', 'd'])
    for (const [time, url] of [...urls, ...urls].entries()) {
      const answer = await put(url, key, `${time}`, '?replace=true&return=body')
      t.deepEqual([answer.status, answer.body.toString()], [200, `${time}`])
      t.deepEqual(values(await http('GET', kv(urls[(time + 2) % 5]!, BUCKET, key))), [`${time}`])
    }
  const forwarded = await Promise.all(cluster.nodes.map((node) => node.metric('requests_forwarded_total')))
  t.true(forwarded.some((count) => count > 0))

  const cli = async (...words: string[]) => {
    const { code, stdout, stderr } = await rotunda([...words, '--url', urls[1]!])
    return [code, stdout.toString(), stderr.toString()]
  }
  t.deepEqual(await cli('put', BUCKET, 'e', 'one', '--replace'), [0, '', ''])
  t.deepEqual(await cli('put', BUCKET, 'e', 'two', '--replace'), [0, '', ''])
  t.deepEqual(await cli('get', BUCKET, 'e'), [0, 'two', ''])
})

onPosix('a copy that one node alone has does not outlive a write that has seen the other one', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode]
  const keys = Array.from({ length: 8 }, (_, index) => `k${index}`)
  const contexts = new Map<string, string>()
  const write = async (node: TestNode, value: string, timeoutMs = 5_000) =>
    Promise.all(
      keys.map(async (key) => {
        const seen = contexts.get(key)
        const { status, headers } = await http('PUT', kv(node.url, BUCKET, key, `?timeout=${timeoutMs}`), {
          body: value,
          headers: { 'Rotunda-Operation': `${key}-${value}`, ...(seen && { 'Rotunda-Context': seen }) },
        })
        if (status === 204) contexts.set(key, String(headers['rotunda-context']))
        return status
      }),
    )
  t.deepEqual(new Set(await write(second, '1')), new Set([204]))

  // The first node writes while the others are paused, then dies. They never read what it sent.
  for (const node of [second, third]) node.signal('SIGSTOP')
  // On a busy machine it suspects the others before the deadline, and answers 503.
  for (const status of await write(first, '2', 600)) t.true(status === 503 || status === 504, `${status}`)
  await until('the first node alone has a write', async () => {
    const own = await Promise.all(keys.map((key) => http('GET', kv(first.url, BUCKET, key, '?r=1'))))
    return own.some(({ body }) => `${body}` === '2')
  })
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  for (const node of [second, third]) node.launch()
  await Promise.all([second, third].map((node) => node.untilReady()))
  t.deepEqual(new Set(await write(second, '2')), new Set([204]))
  t.deepEqual(new Set(await write(third, '3')), new Set([204]))
  first.launch()
  // It has the first attempt, and nothing yet of what came after it.
  await first.untilReady()
  t.deepEqual(new Set(await write(first, '4')), new Set([204]))
  await cluster.untilWhole()
  for (const node of cluster.nodes)
    for (const key of keys) {
      const reply = await http('GET', kv(node.url, BUCKET, key, '?versions=true'))
      t.deepEqual(values(reply), ['4'], `${key} at ${node.setup.name}`)
    }
})
