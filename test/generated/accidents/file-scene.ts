/**
 * A real node whose files can be saved, spoiled and put back, alone or as one of three. The other two run in this
 * process, which saves most of the time of their starts.
 */
import { cpSync, readdirSync, rmSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { RANGES } from '../../../src/backup/files/range-file.js'
import { StoredBackup } from '../../../src/backup/files/stored-backup.js'
import { type StartedNode, startNode } from '../../../src/embedded/start-node.js'
import { ProcessCluster } from '../../support/processes/cluster.js'
import type { MysqlServer } from '../../support/processes/mysql-server.js'
import { rotunda } from '../../support/processes/run.js'
import type { TestNode } from '../../support/processes/test-node.js'
import { until } from '../../support/processes/until.js'

const BUCKET = 'shop@grouped'
export const KEYS = Array.from({ length: 12 }, (_, at) => `ann/${100 + at}`)
/** Members tell each other their progress once a second. A shorter loss is a limit that the guarantees name. */
const QUIET_MS = 1_500

export function filesIn(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  return names.filter((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.isFile()).sort()
}

function copy(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true })
  // The reserve is large, and is never read.
  const filter = (file: string) => basename(file) !== 'reserve' && !statSync(file).isSocket()
  cpSync(from, to, { recursive: true, filter })
}

export class FileScene {
  readonly victim: TestNode
  readonly #cluster: ProcessCluster
  readonly #mysql: MysqlServer | undefined
  #peers: StartedNode[] = []

  private constructor(cluster: ProcessCluster, mysql: MysqlServer | undefined) {
    this.#cluster = cluster
    this.#mysql = mysql
    this.victim = cluster.nodes[0]!
  }

  /** Saves the images `older`, in which all keys are open, and `kill` and `stop`, in which they are paid. */
  static async record(t: ExecutionContext, engine: string, nodes: number, mysql?: MysqlServer) {
    const flags = ['--engine', engine, '--partitions', '8', '--cache-bytes', '0']
    if (mysql) flags.push('--mysql-url', mysql.url)
    const scene = new FileScene(await ProcessCluster.prepare(t, { nodes, flags }), mysql)
    t.teardown(() => scene.end())
    await scene.startSettled()
    await scene.#expect('PUT', `/v1/buckets/${BUCKET}/indexes/status`)
    await scene.write('open')
    await scene.victim.stop()
    await scene.startSettled()
    await scene.save('older')
    await scene.write('paid', KEYS.slice(0, 6))
    // This fills a table of RocksDB, or two files of the log engine. The later writes stay in the newest log.
    for (let left = /rocksdb|log/.test(engine) ? 70 : 0; left > 0; left--)
      await scene.#expect('PUT', '/v1/kv/filler/key?replace=true&w=all', String(left % 10).repeat(1_000_000))
    await scene.write('paid', KEYS.slice(6))
    await until('all calls work', async () => (await scene.read()).failed === 0, 120_000)
    await sleep(QUIET_MS)
    await scene.save('kill')
    await scene.victim.stop()
    await scene.end()
    await scene.save('stop')
    return scene
  }

  /** The victim's directory, or its copy in an image. */
  directory(image = ''): string {
    return join(this.#cluster.directory, image, 'n1')
  }

  /** The files of a frozen process are those that a kill leaves. */
  async save(image: string): Promise<void> {
    this.victim.signal('SIGSTOP')
    await this.#mysql?.run(`DROP TABLE IF EXISTS rotunda.at_${image}`)
    await this.#mysql?.run(`CREATE TABLE rotunda.at_${image} SELECT * FROM rotunda.n1`)
    for (const { setup } of this.#cluster.nodes)
      copy(setup.directory, join(this.#cluster.directory, image, setup.name))
    this.victim.signal('SIGCONT')
  }

  async restore(image: string): Promise<void> {
    await this.end()
    for (const { setup } of this.#cluster.nodes)
      copy(join(this.#cluster.directory, image, setup.name), setup.directory)
    await this.restoreTable(image)
  }

  async restoreTable(image: string): Promise<void> {
    for (const sql of [
      'CREATE TABLE IF NOT EXISTS rotunda.shape LIKE rotunda.n1',
      'CREATE TABLE IF NOT EXISTS rotunda.n1 LIKE rotunda.shape',
      'CREATE TABLE rotunda.restored LIKE rotunda.shape',
      `INSERT INTO rotunda.restored SELECT * FROM rotunda.at_${image}`,
      'RENAME TABLE rotunda.n1 TO rotunda.replaced, rotunda.restored TO rotunda.n1',
      'DROP TABLE rotunda.replaced',
    ])
      await this.#mysql?.run(sql)
  }

  /** False if the victim has ended instead. */
  async start(): Promise<boolean> {
    const { victim } = this
    victim.lines.length = 0
    victim.launch()
    const isOpen = () => !victim.isRunning || victim.lines.some((line) => line.includes('"ready"'))
    await until('the node has opened its directory or ended', isOpen, 120_000)
    if (victim.isRunning && this.#peers.length === 0)
      this.#peers = await Promise.all(this.#cluster.nodes.slice(1).map((peer) => this.#startPeer(peer)))
    await until('the node is ready or has ended', () => !victim.isRunning || victim.isReady(), 120_000)
    return victim.isRunning
  }

  #startPeer({ setup }: TestNode): Promise<StartedNode> {
    return startNode({
      name: setup.name,
      data: setup.directory,
      listen: `127.0.0.1:${setup.port}`,
      peerListen: `127.0.0.1:${setup.peerPort}`,
      join: `127.0.0.1:${this.victim.setup.peerPort}`,
      secretFile: join(this.#cluster.directory, 'secret'),
    })
  }

  async startSettled(): Promise<void> {
    await this.start()
    await this.victim.untilSettled(120_000)
    await this.#expect('PUT', '/v1/kv/filler/first?replace=true&w=all', '')
  }

  async end(): Promise<void> {
    await this.victim.kill()
    await Promise.all(this.#peers.splice(0).map((peer) => peer.stop()))
  }

  async write(status: 'open' | 'paid', keys = KEYS): Promise<void> {
    for (const key of keys)
      await this.#expect('PUT', `${pathOf(key)}?replace=true&w=all`, JSON.stringify({ status }))
  }

  #expect(method: string, path: string, body?: string): Promise<void> {
    const ask = body === undefined ? {} : { body, headers: { 'content-type': 'application/json' } }
    const succeeds = async () => (await this.victim.request(method, path, ask)).status === 204
    return until(`${method} ${path} succeeds`, succeeds, 120_000)
  }

  /** Reads through the victim. Names the calls that do not show all their keys as paid, and have no mark or error. */
  async read(): Promise<{ wrong: string[]; failed: number }> {
    const result = { wrong: [] as string[], failed: 0 }
    const judge = (call: string, values: string[] | undefined, count = KEYS.length) => {
      if (values === undefined) result.failed++
      else if (values.length !== count || !values.every((one) => /paid/.test(one) && !/"open"/.test(one)))
        result.wrong.push(call)
    }
    // Gets come last, since they repair what they read.
    if (this.#peers.length > 0) judge('backup', await this.#backedUp())
    judge('query', await this.#page('index=status&equals=%22paid%22'))
    judge('page of a group', await this.#page('prefix=ann/'))
    judge('page', await this.#page('limit=100'))
    for (const key of KEYS) {
      const text = await this.#answer(pathOf(key))
      judge('get', text === undefined ? text : [text], 1)
    }
    return result
  }

  async #answer(path: string): Promise<string | undefined> {
    const reply = await this.victim.request('GET', path).catch(() => undefined)
    const counts = reply && [200, 300, 404].includes(reply.status) && !reply.headers['rotunda-sloppy']
    return counts ? String(reply.body) : undefined
  }

  async #page(query: string): Promise<string[] | undefined> {
    const text = await this.#answer(`/v1/kv/${BUCKET}?values=true&${query}`)
    const entries: { versions: { value: string }[] }[] | undefined = text && JSON.parse(text).entries
    return entries?.flatMap(({ versions }) => versions.map(({ value }) => atob(value)))
  }

  async #backedUp(): Promise<string[] | undefined> {
    const directory = join(this.#cluster.directory, 'backup')
    rmSync(directory, { recursive: true, force: true })
    if ((await rotunda(['backup', directory, '--url', this.victim.url])).code !== 0) return undefined
    const backup = await StoredBackup.open(directory, () => {})
    const values: string[] = []
    for (let range = 0; range < RANGES; range++)
      for await (const page of backup.rows(range))
        for (const { rowKey, object } of page)
          if (Buffer.from(rowKey).includes(BUCKET)) values.push(Buffer.from(object).toString('latin1'))
    return values
  }

  async reportsLoss(): Promise<boolean> {
    const { stdout } = await rotunda(['doctor', '--url', this.victim.url])
    return /^(now|soon) .*\b(lost|damaged table)\b/m.test(String(stdout))
  }
}

function pathOf(key: string): string {
  return `/v1/kv/${BUCKET}/${encodeURIComponent(key)}`
}
