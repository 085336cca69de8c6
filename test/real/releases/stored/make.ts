/**
 * `npm run part -- archive [REF…]`: lets releases store the sample, and packs what they wrote into
 * archives/. Without a REF it is this checkout, as the last step of a release. An archive is never made again.
 */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { buildRelease, checkoutOf } from '../build.js'
import { RELEASES, type Release, ROOT } from '../table.js'
import { archiveOf, type Expected, featuresOf, type Has, type Held, MEMBERS, nodeIn } from './archive.js'
import { ask, type Contents, contentsOf, hintsOf, layoutOf, untilUp, watch } from './contents.js'
import { NINE_YEARS_MS, Sample, writeWithStores } from './sample.js'

/** Members remember each other's ports, and try them when the test starts them. No test listens on these. */
const FIRST_PORT = 7860
/** Files that name this machine or only take space. A node makes them again. */
const LEFT_OUT = /(^|[\\/])(LOG(\.old\.\d+)?|OPTIONS-\d+|reserve)$/

class Maker {
  readonly #folder = fs.mkdtempSync(join(tmpdir(), 'rotunda-stored-'))
  readonly #nodes: TestNode[] = []
  readonly #checkout: string
  readonly #launcher: string
  readonly #has: Has

  constructor(release: Release, checkout: string) {
    this.#checkout = checkout
    this.#launcher = join(checkout, 'native', 'rotunda.cjs')
    this.#has = featuresOf(release)
  }

  async make(archive: string): Promise<void> {
    try {
      fs.writeFileSync(join(this.#folder, 'secret'), `${randomBytes(32).toString('base64')}\n`, {
        mode: 0o600,
      })
      const cluster = await this.#fillCluster()
      const engines = this.#has('engines')
        ? { log: await this.#fillNode('log', 2), lmdb: await this.#fillNode('lmdb', 1) }
        : {}
      const expected: Expected = { ...cluster, engines }
      fs.writeFileSync(join(this.#folder, 'expected.json'), JSON.stringify(expected, null, 1))
      this.#pack(archive)
    } finally {
      await Promise.all(this.#nodes.map((node) => node.kill()))
      fs.rmSync(this.#folder, { recursive: true, force: true })
    }
  }

  /** Three members with two copies of each key, so that there is a fallback. n3 misses the last writes, and n2 crashes. */
  async #fillCluster(): Promise<Omit<Expected, 'engines'>> {
    const nodes = MEMBERS.map((name, index) => {
      const seed = index === 0 ? [] : ['--join', `127.0.0.1:${FIRST_PORT + 1}`]
      return this.#node(name, [
        '--n',
        '2',
        '--zone',
        `zone-${index}`,
        '--weight',
        `${1 + index / 4}`,
        ...seed,
      ])
    })
    const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode]
    await start(nodes)
    await untilMoved(nodes)
    const sample = new Sample(nodes, this.#has)
    await sample.write()
    await this.#run(n1, 'ring', 'split', '--partitions', '32')
    await untilMoved(nodes)
    if (this.#has('stores')) await writeWithStores(this.#checkout, n1.url)
    const granted = {
      ...(this.#has('tokens') && { tokens: await this.#createTokens(n1) }),
      ...(this.#has('locks') && { lock: await takeLock(n1) }),
    }
    if (this.#has('series')) await this.#run(n1, 'backup', join(this.#folder, 'series'), '--series')
    // RocksDB turns its log into a table at a start.
    await Promise.all(nodes.map((node) => node.stop()))
    await start(nodes)
    await sample.change(0)
    const saved = await contentsOf(n1, this.#has)
    await this.#save(n1)
    const layout = await layoutOf(n1)
    const watched = this.#has('watches') && { watchCursor: (await watch(n1, '')).cursor }

    await n3.stop()
    await untilUp([n1, n2])
    await sample.change(1)
    // Answers do not wait for every hint.
    await sleep(2_000)
    const hints = await hintsOf([n1, n2])
    if (hints === 0) throw new Error('no hints are kept for n3')

    // With n3 down not all can be read. So the release reads a copy, after it has delivered the hints there.
    await n2.kill()
    await n1.stop()
    const copy = (name: string) => join(this.#folder, `${name}.kept`)
    for (const { setup } of nodes)
      fs.cpSync(setup.directory, copy(setup.name), {
        recursive: true,
        filter: (file) => !LEFT_OUT.test(file),
      })
    await start(nodes)
    await until('the hints are delivered', async () => (await hintsOf(nodes)) === 0)
    const contents = await contentsOf(n1, this.#has)
    const held = { ...granted, ...watched, ...(await heldOf(n1)) }
    for (const node of nodes) {
      await node.kill()
      fs.rmSync(node.setup.directory, { recursive: true })
      fs.renameSync(copy(node.setup.name), node.setup.directory)
    }
    return { cluster: { contents, layout, hints, held }, saved }
  }

  async #fillNode(engine: string, cores: number): Promise<Contents> {
    const node = this.#node(engine, ['--engine', engine, '--n', '1', '--cores', `${cores}`])
    node.launch()
    await untilUp([node], cores)
    await untilMoved([node])
    const sample = new Sample([node], this.#has)
    await sample.write()
    await sample.change(0)
    const contents = await contentsOf(node, this.#has)
    await node.stop()
    return contents
  }

  async #save(node: TestNode): Promise<void> {
    const at = (name: string) => join(this.#folder, name)
    await this.#run(node, 'backup', at('backup'))
    if (this.#has('series')) await this.#run(node, 'backup', at('series'), '--series')
    if (this.#has('exports')) await this.#run(node, 'export', 'values', at('values.ndjson'))
    if (this.#has('atomicExports')) await this.#run(node, 'export', 'names', at('names.ndjson'), '--atomic')
  }

  async #createTokens(node: TestNode): Promise<NonNullable<Held['tokens']>> {
    const secret = ['--secret-file', join(this.#folder, 'secret')]
    const create = (name: string, scope: string) =>
      this.#run(node, 'token', 'create', name, '--scope', scope, ...secret)
    const headers = { authorization: `Bearer ${await create('root', 'admin')}` }
    const tokens = { reader: await create('reader', 'read:val'), revoked: await create('revoked', 'admin') }
    await ask(node, 'POST', '/v1/tokens/revoke', { headers, body: '{"token":"revoked"}' })
    return tokens
  }

  #node(name: string, flags: readonly string[]): TestNode {
    const port = FIRST_PORT + 2 * this.#nodes.length
    const node = nodeIn(this.#folder, name, [port, port + 1], ['--partitions', '16', ...flags], {
      launcher: this.#launcher,
      // The cluster gets tokens, and is read without one. Releases that lack the setting are open anyway.
      ...(this.#has('tokens') && { env: { ROTUNDA_REQUIRE_AUTH: 'false' } }),
    })
    this.#nodes.push(node)
    return node
  }

  async #run({ url }: TestNode, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await rotunda([...args, '--url', url], { launcher: this.#launcher })
    if (code !== 0) throw new Error(`rotunda ${args.join(' ')}: ${stderr}`)
    return stdout.toString().trim()
  }

  #pack(archive: string): void {
    for (const name of fs.readdirSync(this.#folder, { recursive: true, encoding: 'utf8' })) {
      const file = join(this.#folder, name)
      if (LEFT_OUT.test(name)) fs.rmSync(file)
      else if (fs.statSync(file).isFile()) {
        const trace = [this.#folder, ROOT].find((text) => fs.readFileSync(file).includes(text))
        if (trace !== undefined) throw new Error(`${name} names this machine: ${trace}`)
      }
    }
    const anonymous = ['--owner=0', '--group=0', '--numeric-owner']
    execFileSync('tar', ['-czf', archive, ...anonymous, ...fs.readdirSync(this.#folder)], {
      cwd: this.#folder,
    })
  }
}

async function start(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) node.launch()
  await untilUp(nodes)
}

async function untilMoved(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes)
    await until('no partitions move', async () => (await node.json('/v1/cluster')).move === null)
}

async function takeLock(node: TestNode): Promise<NonNullable<Held['lock']>> {
  const { body } = await ask(node, 'POST', `/v1/locks/jobs/report?ttl=${NINE_YEARS_MS / 1000}&label=holder`)
  const { lease, version } = JSON.parse(`${body}`)
  return { lease, version }
}

async function heldOf(node: TestNode): Promise<Held> {
  const { headers } = await ask(node, 'GET', '/v1/kv/values/siblings')
  const { cursor } = await node.json<{ cursor: string }>('/v1/kv/values?limit=5')
  const { keys } = await node.json<{ keys: unknown[] }>(
    `/v1/kv/values?limit=5&cursor=${encodeURIComponent(cursor)}`,
  )
  const lastsUntilMs = Date.now() + NINE_YEARS_MS - 86_400_000
  return { context: String(headers['rotunda-context']), cursor, nextKeys: keys, lastsUntilMs }
}

// RocksDB writes the host's name into each table.
if (hostname() !== 'localhost') {
  const renamed = ['--map-root-user', '--uts', 'sh', '-c', 'hostname localhost && exec "$@"', 'sh']
  execFileSync('unshare', [...renamed, ...process.argv], { stdio: 'inherit' })
  process.exit(0)
}
const present = RELEASES.at(-1)!
for (const ref of process.argv.length > 2 ? process.argv.slice(2) : [present.ref]) {
  const release = RELEASES.find((one) => one.ref === ref)
  if (release === undefined) throw new Error(`test/real/releases/table.ts has no release ${ref}`)
  const archive = archiveOf(release)
  if (fs.existsSync(archive)) throw new Error(`${archive} exists already`)
  if (release !== present) await buildRelease(release)
  await new Maker(release, release === present ? ROOT : checkoutOf(release)).make(archive)
  console.log(`${archive}: ${fs.statSync(archive).size} bytes`)
}
