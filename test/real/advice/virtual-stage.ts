/**
 * A cluster in virtual time that the real command can reach: each member has the real server on a real port, with TLS
 * and required tokens. While a command runs, virtual time follows the real one.
 */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { findingsOf } from '../../../src/diagnostics/checks.js'
import type { Finding } from '../../../src/diagnostics/finding.js'
import { surveyMembers } from '../../../src/diagnostics/survey.js'
import { RenewedCertificate } from '../../../src/io/certificate.js'
import { systemRandom } from '../../../src/io/random.js'
import type { NodeOptions } from '../../../src/node/1-base/options.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { parseScope } from '../../../src/protocol/tokens/tokens.js'
import { hashOf, TOKEN_PREFIX } from '../../../src/server/access.js'
import { type Api, createApi } from '../../../src/server/api.js'
import { increment } from '../../generated/accidents/scene.js'
import type { SimHost } from '../../generated/sim/host.js'
import { lookThrough } from '../../generated/verdicts/judge.js'
import { IS_FULL } from '../../support/full-run.js'
import { Certificates } from '../../support/model/certificates.js'
import { freePorts } from '../../support/processes/free-ports.js'
import { type Ask, http } from '../../support/processes/http.js'
import { rotunda } from '../../support/processes/run.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { Advice, type Operator } from './advice.js'

export const DAY_MS = 24 * 3_600_000
export const FLOOR_BYTES = 64 * 1024
export const KEYS = Array.from({ length: 24 }, (_, at) => `k${at}`)

const nothing = () => {}
const QUIET = { debug: nothing, info: nothing, warn: nothing, error: nothing }
const SECRET = randomBytes(32)
const ROOT = `${TOKEN_PREFIX}${randomBytes(32).toString('base64url')}`
const certificates = new Certificates((remove) => process.once('exit', remove))
const PAIR = certificates.make('node')

interface Variant {
  /** Processes of each member. */
  readonly cores: 1 | 2
  /** How long a finding stands before its advice is followed. */
  readonly days: number
}

const VARIANTS: readonly Variant[] = [
  { cores: 2, days: 3 },
  { cores: 1, days: 0 },
]

interface Wish extends Partial<NodeOptions> {
  readonly members?: number
  /** Machines that do not run yet. */
  readonly spare?: number
  /** Its first variant is played for each change. All else is played in the full run. */
  readonly isUsual?: boolean
}

/** Declares a test for each variant. The cluster has KEYS, and has used atomic keys. */
export function virtually(
  title: string,
  { isUsual, ...wish }: Wish,
  play: (stage: VirtualStage) => Promise<void>,
): void {
  for (const variant of IS_FULL ? VARIANTS : VARIANTS.slice(0, isUsual ? 1 : 0))
    test.serial(`${title} (${variant.cores} cores, after ${variant.days} days)`, async (t) => {
      const ports = await freePorts((wish.members ?? 3) + (wish.spare ?? 0))
      await play(new VirtualStage(t, variant, wish, ports))
    })
}

export class VirtualStage implements Operator {
  readonly t: ExecutionContext
  readonly cluster: ScriptedCluster
  readonly directory = mkdtempSync(join(tmpdir(), 'rotunda-advice-'))
  /** The machine that the operator asks. */
  asked = 'n1'
  readonly #variant: Variant
  readonly #ports: readonly number[]
  readonly #workers: readonly SimHost[]
  readonly #servers = new Map<SimHost, { readonly node: unknown; readonly api: Api }>()
  #serving = Promise.resolve()

  constructor(
    t: ExecutionContext,
    variant: Variant,
    { members = 3, spare = 0, ...options }: Wish,
    ports: number[],
  ) {
    this.t = t
    this.#variant = variant
    this.#ports = ports
    const usual = { minFreeBytes: FLOOR_BYTES, gcEveryMs: 5_000, exchangeEveryMs: 10_000, partitions: 16 }
    this.cluster = new ScriptedCluster(members + spare, { ...usual, ...options })
    this.#workers =
      variant.cores === 1 ? [] : this.cluster.hosts.map((host) => this.cluster.makeCore(host, 2))
    t.teardown(async () => {
      for (const { api } of this.#servers.values()) await this.#whileTimePasses(api.close(0))
      rmSync(this.directory, { recursive: true, force: true })
    })
    const names = this.cluster.hosts.slice(0, members).map(({ name }) => name)
    for (const name of names) this.start(name, {}, names)
    this.settle()
    this.addToken(ROOT, 'root')
    for (const key of KEYS) this.cluster.write(this.host('n1'), 'put', key, 'all', { wallMs: this.nowMs })
    if (options.durability !== 'os') increment(this.cluster, this.host('n1'), 'count')
    this.wait(3_000)
  }

  get nowMs(): number {
    return this.host(this.asked).clock.wallMs()
  }

  /** The primary process of a machine. Machines are named n1, n2 and so on, whatever their members' names are. */
  host(machine: string): SimHost {
    return this.cluster.hosts.find(({ name }) => name === machine)!
  }

  processes(...machines: string[]): SimHost[] {
    return [...this.cluster.hosts, ...this.#workers].filter(({ name }) =>
      machines.includes(name.split('/')[0]!),
    )
  }

  urlOf(machine: string): string {
    return `https://127.0.0.1:${this.#ports[this.cluster.hosts.indexOf(this.host(machine))]}`
  }

  start(machine: string, options: Partial<NodeOptions> = {}, seeds = ['n1', 'n2']): void {
    const [address, name] = [new URL(this.urlOf(machine)).host, options.name ?? machine]
    const { given: _, ...shared } = options
    this.cluster.optionsOf.set(machine, { address: `${address}/`, cores: this.#variant.cores, ...options })
    this.cluster.optionsOf.set(`${machine}/2`, { address: `${address}/2/`, ...shared, name: `${name}/2` })
    this.cluster.start(
      [this.host(machine)],
      seeds.map((seed) => this.host(seed)),
    )
  }

  kill(...machines: string[]): void {
    this.cluster.kill(this.processes(...machines))
  }

  wipe(...machines: string[]): void {
    this.kill(...machines)
    for (const { disk } of this.processes(...machines)) disk.wipe()
  }

  cut(one: string[], other: string[], isCut = true): void {
    this.cluster.cut(this.processes(...one), this.processes(...other), isCut)
  }

  /** Lets time pass. Meanwhile each primary that is up starts its worker. */
  wait(ms: number): void {
    for (let left = ms; left > 0; left -= 250) {
      for (const [at, worker] of this.#workers.entries()) {
        const primary = this.cluster.hosts[at]!
        if (primary.state === 'up' && worker.state === 'off' && worker.endedAtMs <= primary.endedAtMs)
          this.cluster.start([worker], [primary])
      }
      this.cluster.wait(Math.min(left, 250))
    }
  }

  until(what: string, holds: () => boolean): void {
    for (let ms = 0; !holds(); ms += 250) {
      if (ms > 120_000) throw new Error(`not in time: ${what}`)
      this.wait(250)
    }
  }

  /** Until these machines are the only members, and nothing moves. Default: all that run. */
  settle(machines = this.cluster.hosts.filter(({ state }) => state !== 'off').map(({ name }) => name)): void {
    this.until(`${machines} are settled`, () => this.cluster.isSettled(this.processes(...machines)))
  }

  /** The time passes at once, as for suspended machines. */
  suspend(ms: number): void {
    const all = [...this.cluster.hosts, ...this.#workers].filter(({ isStopped }) => !isStopped)
    for (const host of all) host.pause()
    this.cluster.wait(ms)
    for (const host of all) host.resume()
  }

  /** Skips the variant's days, and plays the time after them. */
  age(): void {
    if (this.#variant.days === 0) return
    this.suspend(this.#variant.days * DAY_MS)
    this.wait(20_000)
  }

  /** Waits for a finding, and lets it age. */
  async advice(problem: RegExp): Promise<Advice> {
    await Advice.on(this, problem)
    this.age()
    return Advice.on(this, problem)
  }

  /** For findings that show only while clients are at work. */
  async adviceUnder(load: () => Promise<unknown>, problem: RegExp): Promise<Advice> {
    for (let round = 0; round < 20; round++) {
      await load()
      const findings = await this.untilFindings('a survey', () => true)
      const finding = findings.find((one) => problem.test(one.problem))
      if (finding !== undefined) return new Advice(this, problem, finding)
    }
    throw new Error(`the doctor does not find ${problem}`)
  }

  /** Stores an admin token. Default: that of the operator, for a second cluster. */
  addToken(token = ROOT, name = 'root', { endsMs = 0, machine = 'n1' } = {}): void {
    const record = {
      hash: hashOf(token),
      name,
      madeMs: this.nowMs,
      endsMs,
      revoked: false,
      grants: [parseScope('admin')!],
    }
    const { status } = this.cluster.ask<{ status: 'ok' }>(this.host(machine), (node, deadlineMs, done) =>
      node.changeToken({ kind: 'add', record, deadlineMs }, done),
    )
    this.t.is(status, 'ok')
  }

  async untilFindings(what: string, holds: (findings: readonly Finding[]) => boolean) {
    let findings: readonly Finding[] = []
    for (let pauseMs = 500; pauseMs < 600_000; pauseMs *= 1.5) {
      const { own, ask } = lookThrough(this.cluster, this.host(this.asked))
      const survey = await surveyMembers(own, ask)
      if (typeof survey !== 'string') {
        findings = findingsOf(survey)
        if (holds(findings)) return findings
      }
      this.wait(pauseMs)
    }
    throw new Error(
      `not in time: ${what}\n${findings.map((one) => `${one.problem}\n  ${one.remedy}`).join('\n')}`,
    )
  }

  async untilAllIsWell(): Promise<void> {
    await this.untilFindings('all is well', (findings) => findings.length === 0)
  }

  async rotunda(words: readonly string[], env: Readonly<Record<string, string>> = {}) {
    await this.#serve()
    // The command's clock must show the virtual time, since it dates backups.
    const aheadMs = this.nowMs - Date.now()
    const clock = `const D=Date,by=${aheadMs};globalThis.Date=class extends D{constructor(...a){a.length?super(...a):super(D.now()+by)}static now(){return D.now()+by}}`
    const usual = {
      // Beside ROTUNDA_URL, the token and the CA would be for that address alone.
      ...(!words.includes('--url') && { ROTUNDA_URL: this.urlOf(this.asked) }),
      ROTUNDA_CA: certificates.authority.certificate,
      ROTUNDA_TOKEN: ROOT,
      ...(/^(backup|restore)$/.test(words[0]!) && {
        NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(clock)}`,
      }),
    }
    const ended = await this.#whileTimePasses(
      rotunda(words, { env: { ...usual, ...env }, timeoutMs: 180_000 }),
    )
    // On a busy machine virtual time has lagged, and the backup would be dated in the future.
    if (words[0] === 'backup') this.wait(Date.now() + aheadMs - this.nowMs)
    return ended
  }

  /** A client's request to the asked machine. */
  async request(method: string, path: string, { token = ROOT, ...ask }: Ask & { token?: string } = {}) {
    await this.#serve()
    const [ca, headers] = [
      readFileSync(certificates.authority.certificate, 'utf8'),
      { authorization: `Bearer ${token}`, ...ask.headers },
    ]
    return this.#whileTimePasses(
      http(method, `${this.urlOf(this.asked)}${path}`, { timeoutMs: 60_000, ...ask, ca, headers }),
    )
  }

  /** An operator's step that no finding has printed. */
  async must(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.rotunda(words)
    this.t.is(code, 0, `rotunda ${words.join(' ')}\n${stdout}${stderr}`)
    return `${stdout}`
  }

  hasAllKeys(keys = KEYS): boolean {
    return keys.every((key) => this.cluster.has(this.host(this.asked), key, 'quorum') === true)
  }

  async #whileTimePasses<T>(work: Promise<T>): Promise<T> {
    const timer = setInterval(() => this.wait(10), 10)
    return work.finally(() => clearInterval(timer))
  }

  /** Gives each primary that runs its server, and closes those of the others. */
  #serve(): Promise<void> {
    this.#serving = this.#serving.then(() => this.#updateServers())
    return this.#serving
  }

  async #updateServers(): Promise<void> {
    for (const [at, host] of this.cluster.hosts.entries()) {
      const before = this.#servers.get(host)
      if (before?.node === host.node) continue
      this.#servers.delete(host)
      if (before !== undefined) await this.#whileTimePasses(before.api.close(0))
      if (host.node === undefined) continue
      const node = host.node as RotundaNode
      const api = createApi({
        ...{
          database: node,
          clock: node.clock,
          random: systemRandom,
          log: QUIET,
          audit: { record: nothing } as never,
        },
        ...{ secrets: [SECRET], allowedHosts: ['127.0.0.1'], version: '', nodeName: host.name },
        requireAuth: true,
        certificate: await RenewedCertificate.load(PAIR, QUIET),
      })
      this.#servers.set(host, { node, api })
      await api.listen('127.0.0.1', this.#ports[at]!)
    }
  }
}
