/** The page for operators in a real browser: what it says while members go and come. Without Chromium it says so and does not run. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import test, { type ExecutionContext } from 'ava'
import { variant } from '../../../../support/full-run.js'
import { Browser, browserName, type Page } from '../../../../support/model/browser.js'
import { onPosix } from '../../../../support/on-posix.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { freePorts } from '../../../../support/processes/free-ports.js'
import { rotunda } from '../../../../support/processes/run.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'
import { scratchFolder } from '../../../../support/scratch.js'

const CHROMIUM = browserName()
const inChromium = CHROMIUM === undefined ? test.skip : onPosix

let browser: Browser | undefined
let endBrowser: (() => Promise<void>) | undefined
test.after.always(() => endBrowser?.())

/** Opens a tab for one test. All tests share a browser, since its start is costly. */
async function open(t: ExecutionContext, url: string, width = 1_280): Promise<Page> {
  browser ??= await Browser.start(CHROMIUM!, (end) => {
    endBrowser = end
  })
  const page = await browser.open(url)
  t.teardown(() => page.close())
  await resize(page, width)
  return page
}

function resize(page: Page, width: number, height = 800): Promise<void> {
  return page.send('Emulation.setDeviceMetricsOverride', {
    width,
    height,
    deviceScaleFactor: 1,
    mobile: false,
  })
}

async function singleNode(t: ExecutionContext) {
  return (await ProcessCluster.start(t, { nodes: 1, flags: ['--engine', 'memory'] })).nodes[0]!
}

function untilText(page: Page, selector: string, wanted: RegExp, timeoutMs?: number): Promise<void> {
  const text = `document.querySelector(${JSON.stringify(selector)})?.innerText ?? ''`
  return until(
    `${selector} says ${wanted}`,
    async () => wanted.test(await page.read<string>(text)),
    timeoutMs,
  ).catch(async (error: Error) => {
    throw new Error(`${error.message}. It says: ${await page.read(text)}`)
  })
}

inChromium(
  'it shows members that go and come, and goes on elsewhere when its own node is gone (needs Chromium)',
  async (t) => {
    const cluster = await ProcessCluster.prepare(t, { nodes: 5, flags: ['--engine', 'memory'] })
    const [n1, n2, n3, n4, n5] = cluster.nodes as [(typeof cluster.nodes)[0], ...typeof cluster.nodes]
    for (const node of [n1, n2!, n3!]) {
      node.launch()
      await node.untilReady()
    }
    const page = await open(t, n1.url)
    await untilText(page, 'h1', /^All is well/)
    t.is(await page.run("document.querySelectorAll('.members tbody tr').length"), 3)

    await n3!.kill()
    await untilText(page, 'h1', /^n3 has been unreachable for \d+ s/)
    t.regex(await page.run('document.title'), /^n1: \d to do now/)
    await untilText(page, '.verdict', /Clients are served: each key has at least 2 of its 3 copies/)
    await press(page, 'Data')
    await untilText(page, 'main > .notice', /^n3 has been unreachable/)
    await press(page, 'What to do')
    n3!.launch()
    await untilText(page, 'h1', /^All is well/)

    await type(page, '#change', 'copies')
    await type(page, '#copies-copies', '1')
    await press(page, 'Show the plan')
    await untilText(page, '.planned', /1 copy instead of 3, and the others are deleted.*loses them for good/)
    await untilText(page, '.planned .danger', /replication factor to 1/)

    n4!.launch()
    await untilText(page, '.members', /n4/)
    await untilText(page, 'h1', /^All is well/)

    await confirmOutdatedPlan(t, page, n1)
    await replaceQuietly(t, page, n2!, n5!)

    // All is well while data still moves. A death would then cost some partitions their majority too.
    for (const node of [n5!, n1, n3!, n4!]) await node.untilSettled(120_000)
    await n3!.kill()
    await untilText(page, '#verdict', /n3 has been unreachable/)
    // The page goes by itself only to a member that was up when it last heard.
    await untilText(page, '.members tbody', /(●\s*up.*){3}/s)
    await press(page, 'Activity')
    const stranger = createServer((_, answer) => answer.end('no node'))
    await once(stranger.listen(Number(new URL(n3!.url).port), '127.0.0.1'), 'listening')
    t.teardown(() => stranger.close().closeAllConnections())
    // Only members that joined after the page was loaded are left.
    const last = await failOver(page, n1, [n4!, n5!])
    await untilText(page, 'header', new RegExp(`as ${last.setup.name} sees it`))
    t.is(await page.run('location.hash'), '#/activity')
    await press(page, 'Cluster')
    await untilText(page, '.members', /n1.*down for/s)
    await giveUpKeys(t, page)
    await resize(page, 320, 640)
    t.true(
      await page.run(
        "{ const table = document.querySelector('#ring .table'); table.scrollWidth <= table.clientWidth }",
      ),
    )
    t.true(
      await page.run(
        "[...document.querySelectorAll('.members th small')].every((address) => address.offsetHeight < 25)",
      ),
    )

    await last.kill()
    await untilText(page, '#verdict', /n3 was not up then.*Continue at n3/s)
    t.notRegex(await page.run('verdict.innerText'), /switches|Stay here/)
  },
)

/** Another operator changes the cluster between the plan and its confirmation. */
async function confirmOutdatedPlan(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  await type(page, '#change', 'leave')
  await type(page, '#leave-member', 'n4')
  await press(page, 'Show the plan')
  await untilText(page, '.planned', /Let n4 leave/)
  const split = () => node.request('POST', '/v1/cluster/split', { body: '{"partitions":512}' })
  await until('the move is over', async () => (await split()).status < 500, 120_000)
  await press(page, 'Let n4 leave')
  await untilText(page, '.planned', /has changed since the plan that you confirmed.*n1\s+384\s+512/s)
  t.notRegex(`${(await node.request('GET', '/v1/cluster')).body}`, /"leaving"|"removed"/)

  await type(page, '#change', 'join')
  await type(page, '#join-member', `${'long-'.repeat(12)}name`)
  await press(page, 'Show the plan')
  await untilText(page, '.moves', /long-name/)
  await resize(page, 320)
  const lines = `[...document.querySelectorAll('.moves td, .moves thead th + th')].map((cell) => {
    const range = new Range()
    range.selectNode(cell.firstChild)
    return range.getClientRects().length
  })`
  t.deepEqual(new Set(await page.run<number[]>(lines)), new Set([1]))
  t.true(await page.run('document.documentElement.scrollWidth <= innerWidth'))
  await resize(page, 1_280)
}

/** No headline or finding between the reservation and the end of the move suggests removing the new node. */
async function replaceQuietly(
  t: ExecutionContext,
  page: Page,
  dead: TestNode,
  next: TestNode,
): Promise<void> {
  await dead.kill()
  await untilText(page, '#verdict', /n2 has been unreachable/)
  await type(page, '#change', 'replace')
  await type(page, '#replace-member', 'n2')
  await type(page, '#replace-by', 'n5')
  await press(page, 'Show the plan')
  await press(page, 'Replace n2 by n5')
  await untilText(page, '#verdict', /n5 is to replace a dead member/)
  await page.run(`{
    window.verdicts = new Set()
    const all = { subtree: true, childList: true, characterData: true }
    new MutationObserver(() => verdicts.add(document.querySelector('#verdict')?.innerText)).observe(document.body, all)
  }`)
  next.launch()
  await untilText(page, 'h1', /^All is well/, 120_000)
  t.notRegex(await page.run('[...verdicts].join()'), /n5 has been unreachable since before/)
}

interface Mortal {
  readonly setup: { readonly name: string }
  readonly url: string
  kill(): Promise<unknown>
}

/** The member that the page has chosen dies before it goes there. Returns the other. */
async function failOver<One extends Mortal>(page: Page, own: One, others: readonly One[]): Promise<One> {
  // The countdown ends when the test says so.
  await page.run(`{
    const set = setTimeout
    window.setTimeout = (run, ms) => (ms === 8000 ? set(() => {}, 0, (window.endCountdown = run)) : set(run, ms))
  }`)
  await own.kill()
  await untilText(page, 'h1', /^n1 has not answered since \d\d:\d\d:\d\d/)
  await untilText(page, '.verdict', /answers, and the dashboard switches/)
  const offer = await page.run<string>("document.querySelector('.verdict').innerText")
  const chosen = others.find(({ setup }) => offer.includes(`Continue at ${setup.name}`)) ?? others[0]!
  const last = others.find((node) => node !== chosen)!
  await chosen.kill()
  await until('it has gone on', async () => {
    await page.leave('window.endCountdown?.(); window.endCountdown = undefined')
    return (await page.read('location.origin')) === last.url
  })
  return last
}

/** Sets up a host with `rotunda init`, or with an invitation from `member`, and starts its node. */
async function setUpHost(t: ExecutionContext, name: string, member?: { config: readonly string[] }) {
  const directory = scratchFolder(t)
  const [port, peerPort] = await freePorts(2)
  const config = ['--config', join(directory, 'config.json')]
  const invited = member && (await rotunda(['invite', '--json', ...member.config]))
  const command = invited ? ['join', JSON.parse(`${invited.stdout}`).invitation] : ['init']
  const addresses = ['--listen', `127.0.0.1:${port}`, '--peer-listen', `127.0.0.1:${peerPort}`]
  const made = await rotunda([
    ...command,
    '--name',
    name,
    '--dir',
    directory,
    ...addresses,
    '--partitions',
    '8',
  ])
  t.is(made.code, 0, made.stderr)
  let [stop, ended] = [new AbortController(), Promise.resolve<unknown>(undefined)]
  const start = async () => {
    stop = new AbortController()
    ended = rotunda(['start', ...config], { signal: stop.signal, timeoutMs: 900_000 })
    await until(`${name} serves`, async () => (await rotunda(['list', ...config])).code === 0, 120_000)
  }
  const kill = async () => {
    stop.abort()
    await ended
  }
  t.teardown(kill)
  await start()
  const token = (scope: string) => readFileSync(join(directory, `${scope}.token`), 'utf8')
  return { setup: { name }, url: `https://127.0.0.1:${port}`, config, token, start, kill }
}

variant(inChromium)(
  'a cluster of `rotunda init` fails over by HTTPS, and shrinks (needs Chromium)',
  async (t) => {
    const n1 = await setUpHost(t, 'n1')
    const others = [await setUpHost(t, 'n2', n1), await setUpHost(t, 'n3', n1)]
    const page = await open(t, 'about:blank')
    // In place of the cluster's CA.
    await page.send('Security.setIgnoreCertificateErrors', { ignore: true })
    await page.send('Page.navigate', { url: n1.url })
    const signIn = async (scope: string) => {
      await untilText(page, 'h1', /^Sign in/)
      await type(page, '#token', n1.token(scope))
      await press(page, 'Show')
      await untilText(page, '.members', /this node/)
    }
    const planLeave = async (member: string) => {
      await type(page, '#change', 'leave')
      await type(page, '#leave-member', member)
      await press(page, 'Show the plan')
    }
    await signIn('status')
    await untilText(page, '.members tbody', /(●\s*up.*){3}/s, 120_000)
    await planLeave('n2')
    await untilText(page, '.planned', /sign in with a token that has the scope admin/)
    await press(page, 'Data')
    await untilText(page, '#data', /No bucket that you may read.*No conflicts/s)
    await press(page, 'Cluster')

    const last = await failOver(page, n1, others)
    await signIn('admin')
    await untilText(page, 'header', new RegExp(`as ${last.setup.name} sees it`))

    const other = others.find((one) => one !== last)!
    await Promise.all([n1.start(), other.start()])
    await untilText(page, '.members tbody', /(●\s*up.*){3}/s, 120_000)
    const left = await rotunda(['leave', other.setup.name, '--wait', ...last.config], { timeoutMs: 300_000 })
    t.is(left.code, 0, left.stderr)
    for (const consents of [false, true]) {
      await planLeave('n1')
      await untilText(page, '.planned', /Keep each key on one disk only/)
      if (consents) await page.run("document.querySelector('[name=oneCopy]').click()")
      await press(page, 'Let n1 leave')
      await untilText(page, '.planned', consents ? /^Recorded/ : /^One member would remain/)
    }
  },
)

/** The other owners of some of n1's partitions are down. The node refuses both removals, since it has no majority. */
async function giveUpKeys(t: ExecutionContext, page: Page): Promise<void> {
  await page.run(`{
    const send = fetch
    window.removals = []
    window.fetch = (url, init) => (\`\${url}\`.includes('/remove') && removals.push(init.body), send(url, init))
  }`)
  await type(page, '#change', 'remove')
  await type(page, '#remove-member', 'n1')
  for (const consents of [true, false]) {
    await press(page, 'Show the plan')
    await untilText(page, '.planned', /only a backup brings them back.*Give up these keys/s)
    if (consents) await page.run("document.querySelector('[name=loseData]').click()")
    await press(page, 'Remove n1 permanently')
    await untilText(page, '.planned', /rotunda remove n1 --force/)
  }
  t.deepEqual(await page.run('removals.map((body) => JSON.parse(body).loseData ?? false)'), [true, false])
}

/** Presses the first visible button or link that says so. */
function press(page: Page, words: string): Promise<void> {
  const click = `{
    const found = [...document.querySelectorAll(':is(a, button, summary):not(:disabled, [aria-disabled=true])')]
      .find((one) => one.checkVisibility() && one.innerText.startsWith(${JSON.stringify(words)}))
    found?.click()
    found !== undefined
  }`
  return until(`${words} can be pressed`, () => page.run(click))
}

/** Replaces a field's text, or only the part `old`. */
async function type(page: Page, selector: string, text: string, old = /.*/s): Promise<void> {
  const field = `document.querySelector(${JSON.stringify(selector)})`
  await until(`there is a field ${selector}`, () => page.read(`${field} !== null`))
  await page.run(`{
    ${field}.value = ${field}.value.replace(${old}, ${JSON.stringify(text)})
    ${field}.dispatchEvent(new Event('input', { bubbles: true }))
  }`)
}

async function pressKey(page: Page, key: 'Tab' | 'Enter' | 'Escape'): Promise<void> {
  const event = { key, windowsVirtualKeyCode: { Tab: 9, Enter: 13, Escape: 27 }[key] }
  await page.send('Input.dispatchKeyEvent', {
    type: 'keyDown',
    ...event,
    ...(key === 'Enter' && { text: '\r' }),
  })
  await page.send('Input.dispatchKeyEvent', { type: 'keyUp', ...event })
}

function visit(page: Page, hash: string): Promise<void> {
  return page.run(
    `new Promise((resolve) => { onhashchange = () => resolve(); location.hash = ${JSON.stringify(hash)} })`,
  )
}

inChromium(
  'with tokens it shows nothing without one; then versions are merged and members changed by it (needs Chromium)',
  async (t) => {
    const flags = ['--engine', 'memory', '--require-auth']
    const { nodes, directory } = await ProcessCluster.prepare(t, { nodes: 1, flags })
    const node = nodes[0]!
    node.launch()
    await node.untilReady()
    const secret = join(directory, 'secret')
    const asOwner = ['--secret-file', secret, '--url', node.url]
    const made = await rotunda(['token', 'create', 'root', '--scope', 'admin', ...asOwner])
    const token = made.stdout.toString().trim()
    const kept = {
      'content-type': 'application/json',
      'rotunda-meta-by': Buffer.from('Zoë').toString('latin1'),
    }
    const headers = { authorization: `Bearer ${token}`, ...kept }
    const path = '/v1/kv/carts/%3Cimg%20src%3Dx%3E'
    const expiresAt = '2099-01-31T12:00:00.000Z'
    for (const body of ['{"milk":10000000000000000001}', '{"note":"<img src=x>"}'])
      await node.request('PUT', `${path}?expiresAt=${expiresAt}`, { headers, body })

    const page = await open(t, node.url)
    await untilText(page, 'h1', /^Sign in/)
    await type(page, '#token', 'rotunda_abc…')
    await press(page, 'Show')
    t.regex(await page.run("document.querySelector('#token').validationMessage"), /No token has "…"/)
    await type(page, '#token', `rotunda_${'x'.repeat(43)}`)
    await press(page, 'Show')
    await untilText(page, '#token-note', /unknown, was revoked, or has expired/)
    t.is(await page.run("document.querySelectorAll('section').length"), 0)
    await type(page, '#token', token)
    await press(page, 'Show')
    await untilText(page, '.members', /n1/)

    await press(page, 'Activity')
    await untilText(page, '#activity', /token root from 127\.0\.0\.1.*\s2\s+\d+ B\s+carts\s+<img src=x>/s)

    await press(page, 'Data')
    await untilText(page, '.keys', /<img src=x>\s+2 siblings/)
    await press(page, 'Search ')
    await untilText(page, '#conflicts', /1 key has siblings.*carts\/<img src=x>/s)
    await press(page, 'Cluster')
    await press(page, 'See which')
    await untilText(page, '#key', /has 2 siblings[\s\S]*"milk": 10000000000000000001[\s\S]*"<img src=x>"/)
    t.is(await page.run('document.images.length'), 0)
    await press(page, 'Merge by hand')
    await type(page, 'textarea', '{ "milk": 10000000000000000001, ')
    await press(page, 'Write')
    await untilText(page, '#key', /The value was JSON/)
    await type(page, 'textarea', '{ "milk": 10000000000000000001, "note": "" }')
    await press(page, 'Write')
    await untilText(page, '#key', /Written at [\s\S]*has one value/)
    await untilText(page, '#conflicts', /No conflicts\./)
    const merged = await node.request('GET', path, { headers })
    t.is(merged.body.toString(), '{"milk":10000000000000000001,"note":""}')
    t.like(merged.headers, kept)
    t.is(merged.headers['rotunda-expires'], expiresAt)
    await untilText(page, '#key', /expires 2099-01-31 12:00:00 UTC/)

    await changeWeight(t, page)

    const body = JSON.stringify({ name: 'clerk', scopes: ['read', 'write=cart', 'write:shop-'] })
    const clerk = JSON.parse(`${(await node.request('POST', '/v1/tokens', { headers, body })).body}`).token
    await outlastToken(t, page, node, headers)
    await signInAsClerk(t, page, clerk)
  },
)

/** A plan is that of the form, and goes when the form changes. */
async function changeWeight(t: ExecutionContext, page: Page): Promise<void> {
  await press(page, 'Cluster')
  await untilText(page, '#changes', /What changes/)
  await type(page, '#join-member', 'my node')
  await press(page, 'Show the plan')
  await untilText(page, '.planned', /^No node can be named "my node". Choose a name of 1 to 64 letters/)
  await type(page, '#join-member', 'n2,n3')
  await press(page, 'Show the plan')
  await untilText(page, '.planned', /--name n2 .*--name n3 /s)
  await type(page, '#join-member', 'n2')
  await type(page, '#join-zone', 'rack b')
  await press(page, 'Show the plan')
  await untilText(
    page,
    '.command',
    /^rotunda start --name n2 --zone 'rack b' --join 127.0.0.1:\d+ --config FILE$/,
  )
  await type(page, '#change', 'zone')
  await type(page, '#zone-zone', 'rack b')
  await press(page, 'Show the plan')
  await untilText(page, '.planned', /Put n1 into zone rack b/)
  await type(page, '#change', 'weight')
  await type(page, '#weight-weight', '3')
  await press(page, 'Show the plan')
  await untilText(page, '.planned', /Give n1 the weight 3/)
  await type(page, '#weight-weight', '2')
  t.is(await page.run("document.querySelector('.planned').innerText"), '')
  await press(page, 'Show the plan')
  await press(page, 'Give n1 the weight 2')
  await untilText(page, '#changes', /Recorded/)
  await untilText(page, '.members', /weight 2/)
  await loseAnswer(t, page)
}

/** A split is made, and a proxy answers in the node's place. It is not made twice. */
async function loseAnswer(t: ExecutionContext, page: Page): Promise<void> {
  await page.run(`{
    const send = fetch
    window.fetch = async (url, init) => {
      const answer = await send(url, init)
      if (init.method !== 'POST') return answer
      window.fetch = send
      return new Response('Gateway Timeout', { status: 504 })
    }
  }`)
  await type(page, '#change', 'split')
  await press(page, 'Show the plan')
  await press(page, 'Double the partitions')
  await untilText(page, '.planned', /^It is not known whether this change was made/)
  t.is(await page.run("document.querySelector('.planned .refused')"), null)
  await press(page, 'Double the partitions')
  await untilText(page, '.planned', /probably by your first confirmation.*n1\s+512\s+1024/s)
}

/** Revokes the token `root` during an edit, and writes the edit with another. */
async function outlastToken(
  t: ExecutionContext,
  page: Page,
  node: TestNode,
  headers: Record<string, string>,
): Promise<void> {
  const post = async (path: string, body: object, as = headers) =>
    JSON.parse(
      `${(await node.request('POST', `/v1/tokens${path}`, { headers: as, body: JSON.stringify(body) })).body}`,
    )
  const { token } = await post('', { name: 'editor', scopes: ['read', 'write'] })
  const allow = [{ bucket: 'carts', key: 'alice' }]
  const narrow = await post('/narrow', { allow }, { authorization: `Bearer ${token}` })
  await press(page, 'Data')
  await press(page, 'Edit')
  await type(page, 'textarea', '"typed"', /""/)
  await post('/revoke', { token: 'root' })
  await untilText(page, 'h1', /^Sign in/)
  t.is(await page.run("document.querySelectorAll('section').length"), 0)
  await type(page, '#token', narrow.token)
  await press(page, 'Show')
  await untilText(page, 'body', /Sign out.*What you have typed is kept.*A narrow token allows only/s)
  await type(page, '#token', token)
  await press(page, 'Show')
  await press(page, 'Write')
  await untilText(page, '#key', /Written at.*"note": "typed"/s)
  await leaveAndReturn(t, page, node, token)
  await press(page, 'Sign out')
  await untilText(page, 'body', /^Rotunda\s+Sign in/)
}

/** A reload keeps the session. A visit to another origin ends it, with or without the browser's cache for Back. */
async function leaveAndReturn(t: ExecutionContext, page: Page, node: TestNode, token: string): Promise<void> {
  const stored = () => page.read<string>('JSON.stringify(sessionStorage)')
  await page.leave('window.isOld = true; location.reload()')
  await until('it has reloaded', () => page.read('window.isOld === undefined'))
  await untilText(page, '#key', /"note": "typed"/)
  t.is(await stored(), '{}')

  // As while the node restarts: the first load ends at the browser's error page.
  const failThenReload = async (load: () => Promise<unknown>) => {
    await page.send('Fetch.enable', { patterns: [{ resourceType: 'Document' }] })
    await load()
    await until('it has failed', () => page.read("location.protocol === 'chrome-error:'"))
    await sleep(300)
    await page.send('Fetch.disable')
    await page.send('Page.reload')
  }
  page.on<{ requestId: string }>('Fetch.requestPaused', ({ requestId }) =>
    page.send('Fetch.failRequest', { requestId, errorReason: 'ConnectionRefused' }).catch(() => {}),
  )
  await failThenReload(() => page.send('Page.reload'))
  await untilText(page, '#key', /"note": "typed"/)

  // The browser decides what it caches, so the event is also made by hand.
  await page.run("dispatchEvent(new PageTransitionEvent('pagehide', { persisted: true }))")
  t.is(await stored(), '{}')
  const signIn = async () => {
    await untilText(page, 'body', /^Rotunda\s+Sign in/)
    t.is(await page.run("document.querySelectorAll('section').length"), 0)
    t.is(await stored(), '{}')
    await type(page, '#token', token)
    await press(page, 'Show')
    await untilText(page, '#key', /"note": "typed"/)
  }
  await signIn()
  const uncached = 'addEventListener("unload", () => {})'
  const back = () => page.leave('history.back()')
  // A page without scripts shows what the origin has stored.
  const lookAndBack = async () => {
    await page.leave(`location.assign('${node.url}/health/live')`)
    await until('it has come', () => page.read("location.pathname === '/health/live'"))
    t.is(await stored(), '{}')
    await page.leave('history.go(-2)')
  }
  const untold = `${uncached}; addEventListener('pageswap', (event) => event.stopImmediatePropagation(), true)`
  for (const [prepare, goBack] of [
    [untold, () => failThenReload(back)],
    [untold, back],
    ['', lookAndBack],
    [uncached, lookAndBack],
  ] as const) {
    await page.leave(`${prepare}; location.assign('${node.url.replace('127.0.0.1', 'localhost')}')`)
    await until('it has left', () => page.read("location.hostname === 'localhost'"))
    await untilText(page, 'h1', /^Sign in/)
    await sleep(300)
    await goBack()
    await until('it is back', () => page.read("location.hostname === '127.0.0.1'"))
    await signIn()
  }
}

/** The token may read all buckets, and write `cart` and those that begin with `shop-`. */
async function signInAsClerk(t: ExecutionContext, page: Page, clerk: string): Promise<void> {
  await visit(page, '#carts/%3Cimg%20src%3Dx%3E')
  await type(page, '#token', clerk)
  await press(page, 'Show')
  await untilText(page, '#data', /Your token may not write here.*has one value/s)
  t.notRegex(await page.run('data.innerText'), /New key|Edit|Delete/)
  for (const bucket of ['cart', 'shop-1']) {
    await visit(page, `#/data/${bucket}`)
    await untilText(page, '#keys', /New key/)
  }
  await press(page, 'Cluster')
  await type(page, '#change', 'split')
  await press(page, 'Show the plan')
  await untilText(page, '.planned', /No partition moves.*sign in with a token that has the scope admin/s)
  t.is(await page.run("document.querySelector('.planned button')"), null)
}

variant(inChromium)(
  'a member with two processes is one line, which names the process that is silent (needs Chromium)',
  async (t) => {
    const { nodes } = await ProcessCluster.prepare(t, {
      nodes: 1,
      flags: ['--engine', 'memory', '--cores', '2'],
    })
    const node = nodes[0]!
    node.launch()
    await node.untilReady()
    const second = (): number => {
      const ready = node.lines.findLast((line) => line.includes('"node":"n1/2","event":"ready"'))
      return ready === undefined ? 0 : (JSON.parse(ready) as { pid: number }).pid
    }
    await until('it has a second process', async () => second() > 0)
    const page = await open(t, node.url)
    await untilText(page, '.members tbody', /^n1[\s\S]*up\s+256/)
    t.is(await page.run("document.querySelectorAll('.members tbody tr').length"), 1)

    await visit(page, '#/activity')
    await until('it counts the reads at the second process', async () => {
      await node.request('GET', '/2/v1/kv/carts/alice')
      return /reads\s+[1-9]/.test(await page.run("document.querySelector('#traffic').innerText"))
    })

    await untilText(page, '#traffic', /within 300 ms\s+[1-9]/)

    await press(page, 'Cluster')
    process.kill(second(), 'SIGSTOP')
    await untilText(page, '.members tbody', /^n1[\s\S]*n1\/2 (silent|down) for \d+ s/)
    process.kill(second(), 'SIGCONT')
    await untilText(page, 'h1', /^All is well/)
  },
)

/** Collects what the page sends from now on: the URLs of requests, and the frames of its WebSocket. */
async function sentBy(page: Page): Promise<string[]> {
  const sent: string[] = []
  page.on<{ request: { url: string } }>('Network.requestWillBeSent', ({ request }) => sent.push(request.url))
  page.on<{ response: { payloadData: string } }>('Network.webSocketFrameSent', ({ response }) =>
    sent.push(Buffer.from(response.payloadData, 'base64').toString('latin1')),
  )
  await page.send('Network.enable')
  return sent
}

inChromium('keys change on screen without polling, and an edit survives that (needs Chromium)', async (t) => {
  const node = await singleNode(t)
  const path = '/v1/kv/carts/alice'
  const write = async (method: 'PUT' | 'DELETE', body = '', query = '') => {
    const context = (await node.request('GET', path)).headers['rotunda-context']
    const headers = context === undefined ? {} : { 'rotunda-context': `${context}` }
    t.is((await node.request(method, path + query, { headers, ...(body && { body }) })).status, 204)
  }
  const page = await open(t, `${node.url}/#carts`)
  const sent = await sentBy(page)
  await untilText(page, '#keys', /has no keys[\s\S]*Live/)
  await write('PUT', 'milk')
  await press(page, 'alice')
  await untilText(page, '#key', /has one value[\s\S]*milk[\s\S]*Live/)

  await press(page, 'Edit')
  await type(page, 'textarea', 'milk, tea')
  await node.request('PUT', path, { body: 'eggs' })
  await untilText(page, '#key', /has 2 siblings[\s\S]*has changed since you began[\s\S]*eggs/)
  await untilText(page, '.replicas', /n1\s+owner\s+A\s*B/)
  t.true(await page.run("document.querySelector('.action .main').disabled"))
  t.notRegex(await page.run('key.innerText'), /Continue from/)
  await write('DELETE')
  await untilText(page, '#key', /holds nothing any more[\s\S]*was deleted or has expired since you began/)
  await write('PUT', 'rice')
  await untilText(page, '#key', /has one value[\s\S]*rice/)
  t.true(await page.run("document.activeElement.value === 'milk, tea'"))
  await press(page, 'Continue from')
  await untilText(page, '.action', /cannot be merged.*milk, tea/s)
  t.is(await page.run('document.activeElement.value'), 'rice')

  // A hidden tab does not watch, so only the read before the write can notice this.
  await open(t, 'about:blank')
  await until('it is hidden', () => page.run('document.hidden'))
  await write('PUT', 'salt')
  await press(page, 'Write')
  await untilText(page, '#key', /Another client changed the key first[\s\S]*rice/)
  await page.send('Page.bringToFront')
  await untilText(page, '#key', /has one value[\s\S]*salt/)
  await press(page, 'Continue from')
  await type(page, 'textarea', ', tea', /$/)
  await press(page, 'Write')
  await untilText(page, '#key', /Written at[\s\S]*has one value[\s\S]*salt, tea/)
  await write('PUT', 'fish')
  await untilText(page, '#key', /fish/)
  await write('PUT', 'fish', '?ttl=2')
  await untilText(page, '#key', /holds nothing any more/)
  for (const count of [1, 2]) {
    const change = { headers: { 'content-type': 'application/json' }, body: '{"increment":{"milk":1}}' }
    await node.request('PATCH', path, change)
    await untilText(page, '#key', new RegExp(`has one value[^]*application/json[^]*"milk": ${count}`))
  }

  const tick = async () => {
    const time = "document.querySelector('.time').innerText"
    const before = await page.run(time)
    await until('the node pushes its state', async () => (await page.run(time)) !== before)
  }
  // After two quick changes the page pauses, and then reads the key once more. Eight ticks outlast a poll of 15 s.
  const isQuiet = async () => {
    sent.length = 0
    for (let ticks = 0; ticks < 8; ticks++) await tick()
    return sent.every((what) => /ping/.test(what))
  }
  await until('the page sends only pings', isQuiet)

  await press(page, 'Delete the key')
  await press(page, 'Delete it')
  await untilText(page, '#data', /has no keys.*Deleted at/s)
  t.is((await node.request('GET', path)).status, 404)
})

variant(inChromium)(
  'seven windows share a stream, a hidden tab has none, and a silent node shows (needs Chromium)',
  async (t) => {
    const node = await singleNode(t)
    const pages: Page[] = []
    while (pages.length < 7) {
      const page = await open(t, node.url)
      // Keeps a tab visible behind others.
      await page.send('Emulation.setFocusEmulationEnabled', { enabled: true })
      await untilText(page, 'h1', /^All is well/)
      pages.push(page)
    }
    const [first, last] = [pages[0]!, pages.at(-1)!]
    t.false(await first.run('document.hidden'))

    // The last one holds the stream.
    await last.send('Emulation.setFocusEmulationEnabled', { enabled: false })
    await open(t, 'about:blank')
    await until('it is hidden', () => last.run('document.hidden'))
    await node.request('POST', '/v1/cluster/weight', { body: '{"member":"n1","weight":2}' })
    for (const page of pages.slice(0, -1)) await untilText(page, '.members', /weight 2/)
    t.is(await last.run('document.title'), 'n1 · Rotunda')
    t.notRegex(await last.run("document.querySelector('.members').textContent"), /weight 2/)
    await last.send('Page.bringToFront')
    await untilText(last, '.members', /weight 2/)

    const line = "document.querySelector('.line.is-first')?.getAttribute('d') ?? ''"
    await press(first, 'Activity')
    await until('the line of the reads has begun', async () => /L/.test(await first.run(line)))
    await press(first, 'Cluster')
    process.kill(node.pid, 'SIGSTOP')
    await untilText(first, 'h1', /^n1 has not answered since/)
    process.kill(node.pid, 'SIGCONT')
    await untilText(first, 'h1', /^All is well/)
    await press(first, 'Activity')
    await until('the line of the reads has a gap', async () => /L.*M/.test(await first.run(line)))
  },
)

inChromium('an atomic key is found, edited under its version, and deleted (needs Chromium)', async (t) => {
  const node = await singleNode(t)
  const path = '/v1/atomic/hits/alice'
  const { headers } = await node.request('POST', `${path}?increment=41&ttl=3600`)
  await node.request('PUT', '/v1/kv/hits/alice', { body: 'plain' })
  const page = await open(t, node.url)
  await press(page, 'hitsatomic')
  await press(page, 'alice')
  await untilText(
    page,
    '#key',
    new RegExp(
      `hits\\s+alice[\\s\\S]*atomic key[\\s\\S]*A\\s+2 B\\w*, version ${JSON.parse(`${headers.etag}`)}, expires`,
    ),
  )
  t.is(await page.run('location.hash'), '#/data/hits/alice?atomic')

  await press(page, 'Edit')
  await type(page, 'textarea', '7')
  await node.request('POST', `${path}?increment=1`)
  await untilText(page, '#key', /has changed since you began[\s\S]*42/)
  t.notRegex(await page.run("document.querySelector('#key').innerText"), /Write anyway/)
  await press(page, 'Continue from')
  await type(page, 'textarea', '7', /^42$/)
  await press(page, 'Write')
  await untilText(page, '#key', /Written at/)
  const edited = await node.request('GET', path)
  t.deepEqual([`${edited.body}`, edited.headers['rotunda-expires']], ['7', headers['rotunda-expires']])

  await untilText(page, '.version pre', /^7$/)
  await press(page, 'Delete the key')
  await press(page, 'Delete it')
  await untilText(page, '#key', /holds nothing any more/)
  await visit(page, '#hits/alice')
  await untilText(page, '#key', /has one value[\s\S]*plain/)
})

inChromium('forms outlast other keys and views, and write what they show (needs Chromium)', async (t) => {
  const node = await singleNode(t)
  const page = await open(t, `${node.url}/#/data/shop?new`)
  const typed = { key: 'order', type: 'text/plain; charset=utf-8', text: 'ring' }
  for (const [name, text] of Object.entries(typed)) await type(page, `#new-key [name=${name}]`, text)
  await press(page, 'Cluster')
  await untilText(page, '.members', /n1/)
  t.false(await page.run("dispatchEvent(new Event('beforeunload', { cancelable: true }))"))
  await press(page, 'Data')
  await untilText(page, '#key', /New key/)
  const fields = "[...new FormData(document.querySelector('#new-key')).values()]"
  t.deepEqual(await page.run(fields), ['shop', ...Object.values(typed), ''])

  await writeExpiries(t, page, node)
  await replaceBytes(t, page, node)
  await replaceDocument(t, page, node)
  await replaceEncoded(t, page, node)
  await storeShownExpiries(t, page, node)
  await mergeWhileSiblingsArrive(t, page, node)
  await editLargeFields(t, page, node)
})

/** A file has the value's encoding only if its bytes say so, or else the user. */
async function replaceEncoded(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const choose = async (key: string, encoding: string, bytes: Buffer) => {
    const headers = { 'content-type': 'text/plain', 'content-encoding': encoding }
    await node.request('PUT', `/v1/kv/shop/${key}`, { headers, body: gzipSync('old') })
    await visit(page, `#/data/shop/${key}`)
    await press(page, 'Replace')
    await chooseFile(page, key, '', bytes)
  }
  const written = async (key: string) => {
    await press(page, 'Write')
    await untilText(page, '#key', /Written at/)
    return (await node.request('GET', `/v1/kv/shop/${key}`)).headers['content-encoding']
  }
  await choose('packed', 'gzip', gzipSync('new'))
  t.is(await written('packed'), 'gzip')

  await choose('plain', 'gzip', Buffer.from('new'))
  t.is(await page.run('action.contentEncoding.value'), 'none')
  await type(page, '[name=contentEncoding]', 'gzip')
  await press(page, 'Write')
  await untilText(page, '#refusal', /The file is not gzip/)
  await type(page, '[name=contentEncoding]', 'none')
  t.is(await written('plain'), undefined)

  await choose('unknown', 'br', Buffer.from('new'))
  t.false(await page.run('action.checkValidity()'))
  await type(page, '[name=contentEncoding]', 'br')
  t.is(await written('unknown'), 'br')
}

/** Each write stores the expiry that its form shows, and the form follows the key. */
async function storeShownExpiries(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const path = (key: string) => `/v1/kv/shop/${key}`
  const put = (key: string, year: number, more = '') =>
    node.request('PUT', `${path(key)}?expiresAt=${year}-01-01T00:00:00Z${more}`, {
      headers: AS_JSON,
      body: `{"year":${year}}`,
    })
  const expiresOf = async (key: string) => (await node.request('GET', path(key))).headers['rotunda-expires']
  const touch = async (key: string, days: number) => {
    t.is((await node.request('PATCH', `${path(key)}?ttl=${days * 86_400}`)).status, 204)
    return `${await expiresOf(key)}`
  }
  const shown = (text: string) => untilText(page, '#expiry option', new RegExp(`^${text}`))
  const stored = async (key: string, words: string) => {
    await press(page, words)
    await untilText(page, '#key', /Written at/)
    return await expiresOf(key)
  }
  const begin = async (key: string, text: RegExp) => {
    await visit(page, `#/data/shop/${key}`)
    await untilText(page, '#key', text)
  }

  await node.request('PATCH', path('beside'), { headers: AS_JSON, body: '{"set":{"a":1}}' })
  await put('beside', 2090)
  await begin('beside', /beside.*has 2 siblings/s)
  await pressIn(page, '2090', 'Keep')
  await shown('With the last sibling: never')
  t.notRegex(await page.run('action.innerText'), /2090-/)
  t.is(await stored('beside', 'Keep this one'), undefined)

  for (const year of [2090, 2091]) await put('gone', year)
  await begin('gone', /gone.*has 2 siblings/s)
  await pressIn(page, '2090', 'Keep')
  await shown('As before: 2090-01-01')
  await node.request('DELETE', path('gone'))
  await press(page, 'Create it again')
  await shown('As the bucket says')
  t.notRegex(await page.run('action.innerText'), /2090-/)
  t.is(await stored('gone', 'Keep this one'), undefined)

  await node.request('PUT', `${path('touched')}?ttl=3600`, { body: 'a' })
  await node.request('PATCH', `${path('used')}?ttl=3600`, { headers: AS_JSON, body: '{"set":{"a":1}}' })
  for (const key of ['touched', 'used']) {
    await begin(key, new RegExp(`${key}.*has one value`, 's'))
    await press(page, 'Edit')
    await type(page, 'textarea', 'b', /a/)
    const expires = await touch(key, 30)
    await shown(`As before: ${expires.slice(0, 10)}`)
    t.is(await stored(key, 'Write'), expires)
  }

  await begin('touched', /touched.*has one value/s)
  await press(page, 'Edit')
  await touch('touched', 60)
  await put('touched', 2092, '&replace=true')
  await shown('As before: 2092-01-01')
  await stored('touched', 'Write anyway')
  await untilText(page, '#key', /has 2 siblings.*expires 2092-01-01.*expires 2092-01-01/s)
}

async function mergeWhileSiblingsArrive(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const path = '/v1/kv/shop/cart'
  const put = (body: string, query = '') => node.request('PUT', path + query, { headers: AS_JSON, body })
  for (const body of ['{"milk":1}', '{"eggs":2}']) await put(body)
  await visit(page, '#/data/shop/cart')
  await untilText(page, '#key', /cart.*has 2 siblings/s)
  await pressIn(page, 'milk', 'Merge by hand')
  await type(page, 'textarea', '{"milk":1,"eggs":2}')
  // A further sibling, and then a value that takes the place of all three.
  for (const query of ['', '?replace=true']) {
    await put('{"tea":3}', query)
    await press(page, 'Continue with your text')
    t.deepEqual(JSON.parse(await page.run('action.elements.text.value')), { milk: 1, eggs: 2 })
  }
  await type(page, 'textarea', ',"tea":3}', /}$/)
  await press(page, 'Write')
  await untilText(page, '#key', /Written at.*has one value/s)
  t.is(`${(await node.request('GET', path)).body}`, '{"milk":1,"eggs":2,"tea":3}')
}

/** Chooses only an expiry for a key of each kind, and writes each after a visit to the others. */
async function writeExpiries(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const drafts = [
    { hash: 'code', method: 'PUT', path: '/v1/kv/shop/code', amount: 5, unit: 60 },
    { hash: 'poll', method: 'PATCH', path: '/v1/kv/shop/poll', amount: 90, unit: 86_400 },
    { hash: 'seat?atomic', method: 'PUT', path: '/v1/atomic/shop/seat', amount: 2, unit: 3_600 },
  ] as const
  const begin = async (hash: string, expiry: string) => {
    await visit(page, `#/data/shop/${hash}`)
    await press(page, 'Edit')
    await type(page, '[name=expiry]', expiry)
  }
  const expiresAfterWrite = async (path: string) => {
    await press(page, 'Write')
    await untilText(page, '#key', /Written at/)
    return (await node.request('GET', path)).headers['rotunda-expires']
  }
  for (const { hash, method, path, amount, unit } of drafts) {
    const headers = { ...AS_JSON, ...(path.includes('atomic') && { 'if-none-match': '*' }) }
    await node.request(method, path, { headers, body: '{"set":{"a":1}}' })
    await begin(hash, 'after')
    await type(page, '[name=amount]', `${amount}`)
    await type(page, '[name=unit]', `${unit}`)
  }
  for (const { hash, path, amount, unit } of drafts) {
    await visit(page, `#/data/shop/${hash}`)
    await untilText(page, '#key', /The new value/)
    t.deepEqual(await page.run('[action.amount.value, action.unit.value]'), [`${amount}`, `${unit}`])
    const seconds = (Date.parse(`${await expiresAfterWrite(path)}`) - Date.now()) / 1_000
    t.true(Math.abs(seconds - amount * unit) < 60, `${hash} expires in ${seconds} s`)
  }
  for (const { hash, path } of drafts) {
    await begin(hash, 'none')
    t.is(await expiresAfterWrite(path), undefined, hash)
  }
}

/** Gives a binary value an expiry, and then the bytes of a file. */
async function replaceBytes(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const path = '/v1/kv/shop/logo'
  const written = async () => {
    await press(page, 'Write')
    await untilText(page, '#key', /Written at/)
    const { body, headers } = await node.request('GET', path)
    return [body.toString('hex'), headers['content-type'], headers['rotunda-expires']]
  }
  await node.request('PUT', path, { headers: { 'content-type': 'image/png' }, body: Buffer.of(255, 0) })
  await visit(page, '#/data/shop/logo')
  await press(page, 'Replace')
  await type(page, '[name=expiry]', 'after')
  const [bytes, contentType, expires] = await written()
  t.deepEqual([bytes, contentType, typeof expires], ['ff00', 'image/png', 'string'])

  await untilText(page, '#versions', /expires/)
  await press(page, 'Replace')
  await chooseFile(page, 'new.gif', 'image/gif', Buffer.of(254, 13, 10))
  await untilText(page, '#file', /new\.gif, 3 B/)
  t.deepEqual(await written(), ['fe0d0a', 'image/gif', expires])
}

async function chooseFile(page: Page, name: string, type: string, bytes: Buffer): Promise<void> {
  await page.run(`{
    const [chosen, input] = [new DataTransfer(), document.querySelector('[type=file]')]
    chosen.items.add(new File([Uint8Array.of(${bytes.join()})], '${name}', { type: '${type}' }))
    input.files = chosen.files
    input.dispatchEvent(new Event('change'))
  }`)
  await untilText(page, '#file', new RegExp(name))
}

/** Replaces a long document by a file, and then by its binary sibling, which would expire earlier. */
async function replaceDocument(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const path = '/v1/kv/shop/survey'
  const body = JSON.stringify({ set: { text: 'x'.repeat(5_000), votes: 50 } })
  await node.request('PATCH', `${path}?ttl=7200`, { headers: AS_JSON, body })
  await visit(page, '#/data/shop/survey')
  await untilText(page, '#versions', /document/)
  await press(page, 'Replace')
  await chooseFile(page, 'cut.json', 'application/json', Buffer.from('{"votes":'))
  await press(page, 'Write')
  await untilText(page, '#refusal', /The value was JSON, and your file is not/)
  await chooseFile(page, 'old.txt', 'text/plain', Buffer.from('{"votes":10}'))
  const form = await page.run<string>('action.innerText')
  t.regex(form, /replaces every field\. It undoes what other clients have changed/)
  t.notRegex(form, /Content type|changes stay/)
  await press(page, 'Write')
  await untilText(page, '#key', /Written at/)
  const replaced = await node.request('GET', path)
  t.is(`${replaced.body}`, '{"votes":10}')

  await node.request('PUT', `${path}?ttl=600`, {
    headers: { 'content-type': 'image/png' },
    body: Buffer.of(255),
  })
  await untilText(page, '#key', /has 2 siblings/)
  await pressIn(page, 'image/png', 'Replace')
  await untilText(page, '#action', /With the last sibling/)
  await press(page, 'Write')
  await untilText(page, '#key', /Written at.*has one value/s)
  t.like((await node.request('GET', path)).headers, {
    'content-type': 'image/png',
    'rotunda-expires': `${replaced.headers['rotunda-expires']}`,
  })
}

const TEXTS = [
  'ring\r\ntwise\r\n',
  '\n\ufeffa\r\ntwise\rb\n',
  '{"a": 1.10, "b": "twise"}',
  '["twise"]\r\n',
  '["twise\u0085"]',
]

inChromium('an edit changes only what was typed, and a new key replaces none (needs Chromium)', async (t) => {
  const node = await singleNode(t)
  const read = (key: string) => node.request('GET', `/v1/kv/shop/${key}`)
  const page = await open(t, `${node.url}/#/data`)
  const create = async (bucket: string, text: string) => {
    for (const [name, typed] of Object.entries({ bucket, key: 'order', text }))
      await type(page, `#new-key [name=${name}]`, typed)
    await press(page, 'Create')
  }
  const edit = async () => {
    await press(page, 'Edit')
    await type(page, 'textarea', 'twice', /twise/)
  }
  const written = async (key: string) => {
    await press(page, 'Write')
    await untilText(page, '#key', /Written at/)
    return `${(await read(key)).body}`
  }
  await node.request('PUT', '/v1/buckets/shop', { body: '{"ttlSeconds":3600}' })
  await untilText(page, '#keys', /No bucket/)
  await press(page, 'New key')
  await create('shop', '{')
  await untilText(page, '#key', /is not JSON/)
  await create('shop', '{ "note": "ring twise", "status": "unpaid" }')
  await untilText(page, '#buckets', /shop/)
  t.truthy((await read('order')).headers['rotunda-expires'])

  await edit()
  // The typed text outlasts a visit elsewhere.
  await press(page, 'New key')
  await create('shop', '1')
  await untilText(page, '#key', /exists already/)
  await page.run("document.querySelector('[name=atomic]').click()")
  await create('shop', '1')
  await untilText(page, '#key', /atomic key has one value/)
  const headers = { 'content-type': 'application/json' }
  await node.request('PATCH', '/v1/kv/shop/order', { headers, body: '{"set":{"status":"paid"}}' })
  await visit(page, '#/data/shop/order')
  await press(page, 'Continue from')
  t.is(await written('order'), '{"note":"ring twice","status":"paid"}')

  for (const [key, body] of TEXTS.entries()) {
    await node.request('PUT', `/v1/kv/shop/${key}?ttl=none`, { body })
    await visit(page, `#/data/shop/${key}`)
    await edit()
    t.is(await written(`${key}`), body.replace('twise', 'twice'))
    t.is((await read(`${key}`)).headers['rotunda-expires'], undefined)
  }

  // The headers come from the newer read too.
  const put = (body: string, query = '') =>
    node.request('PUT', `/v1/kv/shop/card${query}`, {
      body,
      headers: { 'rotunda-meta-bytes': `${body.length}` },
    })
  await put('twise\r\nunpaid')
  await visit(page, '#/data/shop/card')
  await edit()
  await put('twise\r\npaid', '?replace=true')
  await press(page, 'Continue from')
  t.is(await written('card'), 'twice\r\npaid')
  t.is((await read('card')).headers['rotunda-meta-bytes'], '11')

  // A sibling that was to be kept cannot take the place of a later write.
  await put('sent')
  await press(page, 'Keep this one …')
  await put('delivered', '?replace=true')
  await untilText(page, '#key', /has changed since you began.*delivered/s)
  t.notRegex(await page.run('key.innerText'), /Continue from/)
  await press(page, 'Cancel')
  await edit()
  await put('signed')
  await press(page, 'Continue with your text')
  await type(page, 'textarea', 'delivered, signed')
  t.is(await written('card'), 'delivered, signed')
})

inChromium(
  'the view Data pages and searches, with Back, reload and the keyboard (needs Chromium)',
  async (t) => {
    const node = await singleNode(t)
    const put = (path: string, body: string) => node.request('PUT', `/v1/kv/${path}`, { body })
    for (let key = 10; key < 40; key++) await put(`orders/k${key}`, `of ${key}`)
    const page = await open(t, node.url)
    const reload = async () => {
      const loaded = new Promise((resolve) => page.on('Page.loadEventFired', resolve))
      await page.send('Page.reload')
      await loaded
    }
    await page.send('Page.enable')

    // Two clicks from the start.
    await press(page, 'orders')
    await press(page, 'k11')
    await untilText(page, '#key', /of 11.*n1\s+owner/s)
    t.true(await page.run('key.offsetLeft > keys.offsetLeft + keys.offsetWidth'))
    await pressKey(page, 'Escape')
    await untilText(page, '.keys :focus', /^k11$/)
    await pressKey(page, 'Tab')
    await pressKey(page, 'Enter')
    await untilText(page, '#key :focus', /k12/)

    await untilText(page, '.keys tbody', /^k10\s.*k34\s+of 34\s+5 B$/s)
    for (const [words, rows] of [
      ['Next', /^k35/],
      ['Previous', /^k10/],
      ['Next', /^k35/],
    ] as const) {
      await press(page, words)
      await untilText(page, '.keys tbody', rows)
    }
    await reload()
    await untilText(page, '#data', /k35.*5 keys shown\s+First\s+Previous.*of 12/s)
    for (const words of ['Previous', 'First']) {
      await press(page, words)
      await untilText(page, '.keys tbody', /^k10\s.*k34\s+of 34\s+5 B$/s)
      await press(page, 'Next')
      await untilText(page, '.keys tbody', /^k35/)
    }
    await type(page, '#range [name=prefix]', 'k2')
    await press(page, 'Search')
    await untilText(page, '#keys', /k20.*10 keys shown/s)
    await page.run('history.back()')
    await untilText(page, '.keys tbody', /^k35/)
    t.is(await page.run('range.elements.prefix.value'), '')

    await press(page, 'Range')
    await type(page, '#range [name=start]', 'k11')
    await type(page, '#range [name=end]', 'k13')
    await page.run('range.reverse.click()')
    await press(page, 'Search')
    await untilText(page, '.keys tbody', /^k12\s+of 12\s+5 B\s+k11\s+of 11\s+5 B$/)
    t.true(await page.run("document.querySelector('details').open"))
  },
)

inChromium(
  'the view Data takes queries, short addresses and odd keys, on a phone (needs Chromium)',
  async (t) => {
    const node = await singleNode(t)
    const put = (path: string, body: string) => node.request('PUT', `/v1/kv/${path}`, { body })
    await node.request('POST', '/v1/atomic/ballots/friday%2Falice?increment=1')
    for (const [key, status] of Object.entries({ x: 'paid', y: 'open', z: 7, 'acme%2F1': 'new' }))
      await put(`data/${key}`, JSON.stringify({ status }))
    for (const grouped of [false, true])
      await node.request('PUT', `/v1/buckets/data/indexes/status?grouped=${grouped}`)
    // A short address names a bucket, even one that is called like a view.
    const page = await open(t, `${node.url}/#data`, 360)
    await until('the address is complete', () => page.run("location.hash === '#/data/data'"))
    await filterAsTyped(page, node)
    await type(page, '#query select', '.status')
    await type(page, '#query [name=equals]', '')
    await press(page, 'Search')
    await untilText(page, '#range', /Begin “Key prefix” with the group/)
    await type(page, '#range [name=prefix]', 'acme/')
    await press(page, 'Search')
    await untilText(page, '.keys tbody', /^acme\/1\s+new\s*$/)
    await filterBySeveral(page, node)

    await visit(page, '#/data/ballots')
    await untilText(page, '#keys', /Its keys are atomic/)
    await visit(page, '#ballots')
    await untilText(page, '.keys tbody', /^friday\/alice/)
    await visit(page, '#ballots/friday%2Falice?atomic')
    await untilText(page, '#key', /atomic key has one value/)
    await type(page, '#buckets input', 'da')
    await page.run("document.querySelector('#buckets form').requestSubmit()")
    await untilText(page, '#buckets nav', /^data$/)

    const fits = () => page.run('document.documentElement.scrollWidth <= innerWidth')
    const long = `a/?atomic&#%+ ü${'x'.repeat(200)}`
    await put(`odd/${encodeURIComponent(long)}`, 'y'.repeat(500))
    await node.request('PUT', '/v1/kv64/b2Rk/_wA', { body: 'y' })
    await visit(page, '#/data/odd')
    for (const key of [long, '--key64 _wA']) {
      await untilText(page, '.keys tbody', /_wA/)
      t.true(await fits())
      await press(page, key)
      await untilText(page, '#key', /has one value/)
      t.true(await fits())
      t.false(await page.run('keys.checkVisibility()'))
      await press(page, 'Close')
    }
    for (const view of ['cluster', 'activity']) {
      await visit(page, `#/${view}`)
      await untilText(page, 'main', /one copy of their values|Heaviest callers/)
      t.true(await fits(), view)
    }
  },
)

/** The bucket `data` has an index on `status`, which is `paid`, `open`, `new` or the number 7. */
async function filterAsTyped(page: Page, node: TestNode): Promise<void> {
  const put = (key: string, status: unknown) =>
    node.request('PUT', `/v1/kv/data/${key}?replace=true`, { body: JSON.stringify({ status }) })
  const search = async (name: string, text: string, selector: string, shown: RegExp) => {
    await type(page, `#range [name=${name}]`, text)
    await press(page, 'Search')
    await untilText(page, selector, shown)
  }
  await search('equals', 'paid', '#range', /Choose a field under “Filter by”/)
  await search('index', 'status', '.keys tbody', /^x\s+paid\s*$/)
  await search('equals', '7', '.keys tbody', /^z\s+7\s*$/)
  await put('text', '7')
  await untilText(page, '.keys tbody', /^z\s+7\s+text\s+7\s*$/)
  await search('equals', '"7"', '.keys tbody', /^text\s+7\s*$/)
  await search('from', '5', '#range', /“equals” and “Field from” cannot be combined/)
  await search('equals', '', '.keys tbody', /^z\s+7\s*$/)
  // Without a number in the field, the bound is a text.
  await put('z', '1')
  await untilText(page, '.keys tbody', /^text\s+7\s.*paid/s)
  await type(page, '#range [name=from]', '')
}

async function filterBySeveral(page: Page, node: TestNode): Promise<void> {
  const orders = {
    a: [53111, 'open', 30],
    b: ['53111', 'open', 9],
    c: [53111, 'paid', 40],
    d: [10115, 'open', 50],
  }
  for (const [key, [zip, status, total]] of Object.entries(orders))
    await node.request('PUT', `/v1/kv/orders/${key}`, { body: JSON.stringify({ zip, status, total }) })
  await visit(page, '#/data/orders')
  await untilText(page, '#keys', /10115.*Live/s)
  // They show without a reload.
  for (const field of ['.zip,.status,.total', 'status'])
    await node.request('PUT', `/v1/buckets/orders/indexes/${field}`)
  const search = async (typed: Record<string, string>, selector: string, shown: RegExp) => {
    for (const [name, text] of Object.entries(typed)) await type(page, `#range [name=${name}]`, text)
    await press(page, 'Search')
    await untilText(page, selector, shown)
  }
  const rows = (keys: string) =>
    new RegExp(`^${[...keys].map((key) => `${key}(\\s+\\w+){3}`).join('\\s+')}\\s*$`)
  await untilText(page, '#query', /^status$.*zip,status,total|zip,status,total.*^status$/ms)
  await search({ index: 'zip,status,total', equals2: 'open' }, '#range', /Type a value for zip/)
  await search({ equals: '53111' }, '.keys tbody', rows('ab'))
  await search({ from: '10' }, '.keys tbody', rows('a'))
  await search({ equals3: '9' }, '#range', /“Field from” applies to the first field without a value/)
  await search({ from: '' }, '.keys tbody', rows('b'))
  await search({ index: 'status', equals: 'paid' }, '.keys tbody', rows('c'))
}

/** Presses a button of the version that shows this text. */
function pressIn(page: Page, text: string, words: string): Promise<void> {
  return page.run(`[...document.querySelectorAll('article button')]
    .find((one) => one.innerText.startsWith('${words}') && one.closest('article').innerText.includes('${text}')).click()`)
}

const AS_JSON = { 'content-type': 'application/json' }

inChromium(
  'a document that is in use is edited, merged and deleted, and every vote counts (needs Chromium)',
  async (t) => {
    const node = await singleNode(t)
    const path = '/v1/kv/polls/lunch'
    const change = (body: string, query = '') =>
      node.request('PATCH', path + query, { headers: AS_JSON, body })
    const stored = async () => `${(await node.request('GET', path)).body}`
    await change('{"set":{"title":"Fryday","id":10000000000000000001,"open":true},"increment":{"votes":1}}')
    let votes = 1
    /** Votes come in before and during the last step, which presses these words. */
    const whileVoting = async (words: string, outcome = /Written at/) => {
      const shown = votes + 2
      let isOpen = true
      const crowd = (async () => {
        for (; isOpen; await sleep(50))
          if ((await change('{"increment":{"votes":1}}')).status === 204) votes++
      })()
      try {
        await until('votes have come in', async () => votes >= shown)
        await press(page, words)
        await untilText(page, '#key', outcome)
      } finally {
        isOpen = false
        await crowd
      }
    }
    const edit = async (old: RegExp, text: string, words = 'Edit') => {
      await untilText(page, '#versions', new RegExp(`"votes": ${votes}\\b`))
      await press(page, words)
      await type(page, 'textarea', text, old)
    }
    const page = await open(t, `${node.url}/#/data/polls/lunch`)

    await edit(/01,\s+"open": true,\s+"title": "Fryday"/, '02, "title": "Friday"')
    await type(page, '[name=expiry]', 'after')
    await whileVoting('Write')
    t.is(await stored(), `{"id":10000000000000000002,"title":"Friday","votes":${votes}}`)
    t.truthy((await node.request('GET', path)).headers['rotunda-expires'])

    await edit(/Friday/, 'Monday')
    await change('{"set":{"title":"Sunday"}}')
    await whileVoting('Write', /has changed a field that you have edited/)
    t.regex(await stored(), /Sunday/)
    await whileVoting('Write anyway')
    t.like(JSON.parse(await stored()), { title: 'Monday', votes })

    await edit(/Monday/, 'Tuesday')
    await node.request('DELETE', path)
    await change(`{"set":{"title":"Monday"},"increment":{"votes":${votes},"again":1}}`, '?ttl=3600')
    await untilText(page, '#versions', /"again"/)
    await whileVoting('Write', /was deleted or has expired since/)
    await press(page, 'Continue from')
    await whileVoting('Write')
    t.like(JSON.parse(await stored()), { title: 'Tuesday', votes })

    const addSibling = async () => {
      await node.request('PUT', `${path}?ttl=600`, { headers: AS_JSON, body: '{"title":"Import","votes":0}' })
      await untilText(page, '#key', new RegExp(`has 2 siblings.*"votes": ${votes}\\b`, 's'))
    }
    await addSibling()
    await pressIn(page, 'document', 'Merge by hand')
    await type(page, 'textarea', 'Merged', /Tuesday/)
    await whileVoting('Write')
    t.like(JSON.parse(await stored()), { title: 'Merged', votes })

    await addSibling()
    await pressIn(page, 'Import', 'Keep')
    await whileVoting('Keep this one', /has changes that your value lacks/)
    await press(page, 'Write anyway')
    await untilText(page, '#key', /Written at.*has one value/s)
    t.is(await stored(), '{"title":"Import","votes":0}')
    t.truthy((await node.request('GET', path)).headers['rotunda-expires'])

    await press(page, 'Delete the key')
    await change('{"increment":{"votes":1}}')
    await press(page, 'Delete it with its changes')
    await untilText(page, '#key', /Deleted at/)
    t.is((await node.request('GET', path)).status, 404)
  },
)

/** No change holds the old and the new text together, nor the array. A vote comes in during each edit. */
async function editLargeFields(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const fields = {
    text: (last: string) => `${'x'.repeat(540_000)}${last}`,
    list: (last: string) => [...Array.from({ length: 20_100 }, (_, at) => at), last, 0],
  }
  for (const [key, field] of Object.entries(fields)) {
    const path = `/v1/kv/polls/${key}`
    const vote = () => node.request('PATCH', path, { headers: AS_JSON, body: '{"increment":{"count":1}}' })
    await node.request('PUT', `${path}?ttl=3600`, {
      headers: AS_JSON,
      body: JSON.stringify({ field: field('twise') }),
    })
    t.is((await vote()).status, 204)
    const expires = (await node.request('GET', path)).headers['rotunda-expires']
    await visit(page, `#/data/polls/${key}`)
    await press(page, 'Edit')
    await type(page, 'textarea', 'twice', /twise/)
    await vote()
    await press(page, 'Write')
    await untilText(page, '#key', /Written at/, 120_000)
    const { body, headers } = await node.request('GET', path)
    t.deepEqual(JSON.parse(`${body}`), { count: 2, field: field('twice') })
    t.is(headers['rotunda-expires'], expires)
    await vote()
  }

  // From now on a vote overtakes every large write.
  await page.run(`{
    const { send } = WebSocket.prototype
    WebSocket.prototype.send = function (frame) {
      if (frame.byteLength > 100_000) {
        const vote = new XMLHttpRequest()
        const untilMs = Date.now() + 10_000
        do {
          vote.open('PATCH', location.hash.replace('#/data', '/v1/kv'), false)
          vote.setRequestHeader('content-type', 'application/json')
          vote.send('{"increment":{"count":1}}')
        } while (vote.responseText.includes('The node was paused') && Date.now() < untilMs)
      }
      send.call(this, frame)
    }
  }`)
  for (const [key, outcome] of Object.entries({
    text: /Written at/,
    list: /changes too fast.*becomes a sibling/s,
  })) {
    await visit(page, `#/data/polls/${key}`)
    await untilText(page, '#versions', /"count": 3/)
    await press(page, 'Edit')
    await type(page, 'textarea', 'thrice', /twice/)
    await press(page, 'Write')
    await untilText(page, '#key', outcome, 120_000)
  }
  await press(page, 'Write anyway')
  await untilText(page, '#key', /Written at.*has 2 siblings/s, 120_000)
}

inChromium(
  'a double click confirms nothing, and typed text goes only after a question (needs Chromium)',
  async (t) => {
    const node = await singleNode(t)
    for (const body of ['milk', 'eggs']) await node.request('PUT', '/v1/kv/carts/alice', { body })
    const page = await open(t, `${node.url}/#/data/carts/alice`)
    await page.send('Page.enable')
    const answers = [false, true, true]
    page.on('Page.javascriptDialogOpening', () =>
      page.send('Page.handleJavaScriptDialog', { accept: answers.shift() }),
    )

    // Wherever the confirming button comes to lie, the second click is aimed at it.
    for (const words of ['Keep this one …', 'Merge by hand', 'Delete the key']) {
      await press(page, words)
      const at = await page.run<object>(`{
      const button = document.querySelector('#confirmation button')
      button.scrollIntoView({ block: 'center' })
      const { x, y } = button.getBoundingClientRect()
      ;({ x: x + 9, y: y + 9 })
    }`)
      await page.run("addEventListener('submit', () => { window.isSent = true })")
      for (const type of ['mousePressed', 'mouseReleased'])
        await page.send('Input.dispatchMouseEvent', { type, ...at, button: 'left', clickCount: 2 })
      t.falsy(await page.run('window.isSent'), words)
      await press(page, 'Cancel')
    }

    await press(page, 'Merge by hand')
    await type(page, 'textarea', 'tea')
    await press(page, 'Cancel')
    await press(page, 'New key')
    await type(page, '#new-key textarea', '[1]')
    await press(page, 'Close')
    await press(page, 'carts/alice')
    await untilText(page, '#key', /The new value/)
    t.is(await page.run("document.querySelector('textarea').value"), 'tea')
    await press(page, 'Cancel')
    await press(page, 'a new key')
    await untilText(page, '#key', /New key/)
    t.is(await page.run("document.querySelector('textarea').value"), '[1]')
    await press(page, 'Cancel')
    await until('the form is closed', () => page.run("document.querySelector('#key') === null"))
    t.deepEqual(answers, [])
    t.is(await page.run("document.querySelector('#unsaved')"), null)
    await chooseAmongLongSiblings(t, page, node)
  },
)

/** True if nothing covers the element, and it needs no scrolling. */
function isInSight(page: Page, selector: string): Promise<boolean> {
  return page.run(`{
    const element = document.querySelector('${selector}')
    const { x, top, bottom } = element.getBoundingClientRect()
    ;[top + 3, bottom - 3].every((y) => element.contains(document.elementFromPoint(x + 3, y)))
  }`)
}

/** They differ only beyond what their cards show. */
async function chooseAmongLongSiblings(t: ExecutionContext, page: Page, node: TestNode): Promise<void> {
  const path = '/v1/kv/carts/bob'
  const cart = (city: string) => JSON.stringify({ items: Array.from({ length: 900 }, (_, at) => at), city })
  for (const city of ['Oslo', 'Turin']) await node.request('PUT', path, { body: cart(city) })
  await resize(page, 360, 640)
  for (const last of [1, 2])
    await node.request('PUT', '/v1/kv/carts/photo', { body: Buffer.alloc(100_000).fill(last, 70_000) })
  await visit(page, '#/data/carts/photo')
  await untilText(page, '#versions', /differs from B from byte 70001 on/)
  await visit(page, '#/data/carts/bob')
  await untilText(
    page,
    '#versions',
    /differs from B:\s+Line 904\s+"city": "Oslo".*differs from A:\s+Line 904\s+"city": "Turin"/s,
  )

  await press(page, 'Merge by hand')
  await type(page, 'textarea', '', /}$/)
  await press(page, 'Write')
  await untilText(page, '#refusal', /The value was JSON/)
  t.true(await isInSight(page, '#refusal'))
  await page.run('void (window.confirm = () => true)')
  await press(page, 'Cancel')

  await page.run('scrollTo(0, document.body.scrollHeight)')
  await pressIn(page, 'Turin', 'Keep')
  await untilText(page, '#versions', /to keep\s+B.*"Turin".*This one is discarded\s+A.*This one stays\s+B/s)
  for (const part of ['#action .letter', '#action mark', '#confirmation'])
    t.true(await isInSight(page, part), part)
  await press(page, 'Keep this one')
  await untilText(page, '#key', /Written at/)
  t.is(`${(await node.request('GET', path)).body}`, cart('Turin'))
}

inChromium('records show as a table, with odd names, expiries and a count (needs Chromium)', async (t) => {
  const node = await singleNode(t)
  const put = (key: string, body: string) => node.request('PUT', `/v1/kv/people%20/${key}`, { body })
  await put('alice', '{"<img>":"<img src=x>","plan":"a\u0085"}')
  await put('alice%20?ttl=1800', '{"<img>":10000000000000000001,"plan":"b"}')
  await put('bob', 'no object')
  const page = await open(t, `${node.url}/#/data`)
  await untilText(page, '#buckets nav', /^"people "\s+--key64 cGVvcGxlIA$/)
  await untilText(
    page,
    '#keys',
    /3 keys.*Key\s+<img>\s+plan\s+Expires\s+Size\s+alice\s+<img src=x>\s+a\\u0085\s+never/s,
  )
  await untilText(
    page,
    '.keys',
    /"alice "\s+--key64 YWxpY2Ug\s+10000000000000000001\s+b\s+in \d+ min.*bob\s+no object/s,
  )
  t.is(await page.run('document.images.length'), 0)
  await press(page, 'Columns')
  await press(page, '<img>')
  await untilText(page, '.keys', /^Key\s+plan\s+Expires/)

  await press(page, '"alice "')
  await press(page, 'Edit')
  await type(page, '[name=expiry]', 'none')
  await press(page, 'Write')
  await untilText(page, '.keys', /^Key\s+plan\s+alice/)

  const large = JSON.stringify(Array.from({ length: 9_000 }, (_, at) => `😀${at}`))
  await press(page, 'New key')
  await type(page, '#new-key [name=key]', 'large')
  await type(page, '#new-key textarea', large)
  await type(page, '#new-key textarea', 'last', /8999/)
  await type(page, '[name=expiry]', 'after')
  await type(page, '[name=amount]', '5')
  t.is(await page.run("document.querySelectorAll('textarea').length"), 1)
  await press(page, 'Create')
  await untilText(page, '.keys', /large.*in 5 h/s)
  t.is(`${(await node.request('GET', '/v1/kv/people%20/large')).body}`, large.replace('8999', 'last'))

  for (let key = 0; key < 26; key++) await put(`k${key}`, '{"<img>":1,"plan":2}')
  const other = await open(t, `${node.url}/#/data`)
  await untilText(other, '#keys', /about 30 keys.*Key\s+plan\s+Size/s)
})

inChromium('a proxy without WebSockets is named as the cause (needs Chromium)', async (t) => {
  const node = await singleNode(t)
  const proxy = createServer((asked, answer) => {
    const { connection: _, upgrade: __, ...headers } = asked.headers
    const passed = request(node.url + asked.url, { headers }, (got) =>
      got.pipe(answer.writeHead(got.statusCode!, got.headers)),
    )
    passed.on('error', () => answer.destroy()).end()
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => proxy.close().closeAllConnections())
  const page = await open(t, `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/#/data/shop`)
  await untilText(page, '#keys', /A proxy must pass on WebSocket upgrades/)
  t.regex(await page.run('buckets.innerText'), /its WebSocket cannot be opened/)
})
