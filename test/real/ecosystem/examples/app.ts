/** The shop in examples/app, with two replicas, while a node is killed. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Browser, browserName } from '../../../support/model/browser.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { until } from '../../../support/processes/until.js'
import { started } from './started.js'

const NODE = /^ *(n\d) +http:\S+ +pid (\d+)$/

interface Shop {
  readonly items: { item: string; cents: number; count: number; left: number }[]
  readonly newcomers: string[]
  readonly online: string[]
}

/** A browser whose requests go to the replicas in turn. */
function browser(port: number) {
  let cookie = ''
  let turn = 0
  async function ask(method: string, path: string, body?: object): Promise<Response> {
    const headers = { cookie, ...(body && { 'content-type': 'application/json' }) }
    const url = `http://127.0.0.1:${port + (turn++ % 2)}${path}`
    const response = await fetch(url, { method, headers, body: body ? JSON.stringify(body) : null })
    if (body && response.ok) cookie = response.headers.get('set-cookie')!.split(';')[0]!
    return response
  }
  return { ask, shop: async () => (await (await ask('GET', '/shop')).json()) as Shop }
}

/** Signs in and adds an item by the page. Resolves with the number of attempts to sign in that it has used. */
async function shopByPage(t: TestContext, port: number, password: string): Promise<number> {
  const name = browserName()
  if (name === undefined) {
    console.log('not run: the page of the shop, for there is no browser')
    return 0
  }
  const page = await (await Browser.start(name, (end) => t.after(end))).open(`http://127.0.0.1:${port}/`)
  const see = (text: string) =>
    until(`the page shows ${text}`, async () =>
      (await page.run<string>('document.body?.innerText ?? ""')).includes(text),
    )
  await see('Please sign in.')
  await page.run(`document.querySelector('[name=name]').value = 'bob'
    document.querySelector('[name=password]').value = '${password}'
    document.querySelector('form button').click()`)
  await see('0 × bread')
  await page.run("document.querySelector('table button').click()")
  await see('1 × bread')
  await page.run("document.querySelector('#order').click()")
  await see('29 left')
  await see('0 × bread')
  return 1
}

async function statuses(count: number, ask: () => Promise<Response>): Promise<number[]> {
  return (await Promise.all(Array.from({ length: count }, ask))).map(({ status }) => status).sort()
}

test('the shop keeps its promises at two replicas, while a node is killed', {
  timeout: 600_000,
}, async (t) => {
  const [port, first] = (await freePorts(2)) as [number, number]
  const lines = await started(
    t,
    'app',
    { PORT: String(port), ROTUNDA_PORT: String(first) },
    /^The shop is at/,
  )
  const linesWith = (text: string) => lines.filter((line) => line.includes(text)).length
  await until('both replicas listen', () => linesWith('The shop is at') === 2)
  const [alice, bob] = [browser(port), browser(port)]
  const password = 'long enough'

  assert.match(await (await alice.ask('GET', '/')).text(), /<title>Shop/)
  assert.equal((await alice.ask('GET', '/shop')).status, 401)
  const signUps = await statuses(4, () => alice.ask('POST', '/sign-up', { name: 'alice', password }))
  assert.deepEqual(signUps, [200, 409, 409, 409])
  assert.equal((await bob.ask('POST', '/sign-up', { name: 'bob', password })).status, 200)
  await Promise.all([alice.shop(), bob.shop()])
  for (const _ of [0, 1])
    await until('both are online', async () => `${(await bob.shop()).online}` === 'alice,bob')
  await until('the report is written', () => linesWith('writes the report') > 0)

  const attemptsLeft = 5 - (await shopByPage(t, port, password))

  const before = await alice.shop()

  const nodes = lines.flatMap((line) => NODE.exec(line)?.[2] ?? [])
  assert.equal(nodes.length, 3, lines.join('\n'))
  const clicks = statuses(20, () => alice.ask('POST', '/cart/milk'))
  await alice.ask('POST', '/cart/tea')
  process.kill(Number(nodes[0]), 'SIGKILL')
  const guesses = statuses(30, () => bob.ask('POST', '/sign-in', { name: 'alice', password: 'a wrong one' }))
  assert.deepEqual(await clicks, Array(20).fill(200))
  const answers = await guesses
  const passed = answers.filter((status) => status === 401).length
  // A hit that was on its way to the dying node may count twice.
  assert.ok(passed <= attemptsLeft, `${passed} guesses have passed`)
  assert.deepEqual(answers.slice(passed), Array(30 - passed).fill(429))

  await alice.ask('DELETE', '/cart/tea')
  const items = before.items.map((line) => ({ ...line, count: line.item === 'milk' ? 20 : 0 }))
  for (const _ of [0, 1]) assert.deepEqual((await alice.shop()).items, items)
  assert.deepEqual((await alice.shop()).newcomers, ['bob', 'alice'])
  assert.equal((await alice.ask('POST', '/cart/caviar')).status, 400)

  // Two devices check out one cart, and one of them clicks three times.
  let click = 0
  // A transaction that has lost a race on a busy host may lack the time for another run.
  const order = async (id: string, tries = 3): Promise<Response> => {
    const response = await alice.ask('PUT', `/orders/${id}`)
    const isLate = response.status === 500 && (await response.text()).includes('"TIMEOUT"')
    return isLate && tries > 1 ? order(id, tries - 1) : response
  }
  const orders = await statuses(4, () => order(click++ === 0 ? 'phone' : 'laptop'))
  assert.match(`${orders}`, /^200,(409,409|200,200),409$/)
  await statuses(11, () => bob.ask('POST', '/cart/milk'))
  const refused = await bob.ask('PUT', '/orders/1')
  assert.deepEqual([refused.status, ((await refused.json()) as Error).message], [409, 'Only 10 × milk left.'])
  assert.deepEqual((await alice.shop()).items[1], { ...items[1], count: 0, left: 10 })

  await alice.ask('POST', '/sign-out')
  assert.deepEqual(await statuses(2, () => alice.ask('GET', '/shop')), [401, 401])
  // At midnight there is a second one, of another day.
  const days = lines.flatMap((line) => /report of (.+)/.exec(line)?.[1] ?? [])
  assert.deepEqual(days, [...new Set(days)])
})
