/** A cluster that is set up and looked after as the manual says. What the pages tell in prose is done here in code. */
import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../support/processes/until.js'
import { BY_HAND_TODAY, filledIn, type HandSetup, MANUAL } from './manual.js'
import type { Machine, Network } from './network.js'

export const PATIENCE_MS = 5 * 60_000
const CONFIG = '/etc/rotunda/config.json'
const EXAMPLE_ADDRESS = '10.0.0.1'

export class Deployment {
  /** The machines of the members. */
  hosts: Machine[] = []
  /** A host for each time that its node was killed. */
  readonly killed: Machine[] = []
  /** The operator's own machine. It has the checkout, and the CA of a setup by hand. */
  readonly desk: Machine
  scheme: 'http' | 'https' = 'https'
  readonly #network: Network
  /** The hosts that list all others in `join`. */
  readonly #byHand = new Set<Machine>()

  private constructor(network: Network, desk: Machine) {
    this.#network = network
    this.desk = desk
  }

  static async prepare(network: Network): Promise<Deployment> {
    return new Deployment(network, await network.add('desk', 100))
  }

  get first(): Machine {
    return this.hosts[0]!
  }

  urlOf({ address }: Machine): string {
    return `${this.scheme}://${address}:7400`
  }

  /** Makes the setup folder, with the package of this launcher and the units of that manual. */
  async collect(launcher: string, { root, collect } = BY_HAND_TODAY): Promise<void> {
    await this.desk.run('rm -rf dist examples')
    cpSync(join(root, 'examples/deployment'), this.desk.path('examples/deployment'), { recursive: true })
    this.desk.write(
      'dist/package/rotunda-0.tgz',
      `#!/usr/bin/env node\nrequire(${JSON.stringify(launcher)})\n`,
    )
    await this.desk.run(collect)
  }

  /** Copies the package and the units to a host. */
  copyRelease(host: Machine): void {
    for (const file of readdirSync(this.desk.path('dist/setup')).filter((name) => name !== 'secret'))
      cpSync(this.desk.path(`dist/setup/${file}`), host.path(file))
  }

  async issueCertificate(host: Machine, { makeCertificate } = BY_HAND_TODAY): Promise<void> {
    await this.desk.run(filledIn(makeCertificate, EXAMPLE_ADDRESS, host.address))
    cpSync(this.desk.path(host.address), host.path('.'), { recursive: true })
  }

  /** Sets up n1 to n3 by hand. `beforeInstall` may change the files in a host's setup folder. */
  async found(launcher: string, manual: HandSetup, beforeInstall = (_host: Machine) => {}): Promise<void> {
    await this.desk.run(manual.makeCa)
    await this.collect(launcher, manual)
    for (const number of [1, 2, 3]) {
      const host = await this.#newHost(number, this.desk.read('dist/setup/secret'), manual.config, manual)
      beforeInstall(host)
      await host.run(manual.install + manual.start)
    }
    for (const host of this.hosts) await this.#makeTokens(host, manual)
  }

  /** Sets up n1 to n3 with `init` and `join`. */
  async init(launcher: string, manual?: HandSetup): Promise<void> {
    await this.collect(launcher, manual)
    this.hosts = []
    await this.#setUp('n1', 1, MANUAL.init)
    for (const number of [2, 3]) await this.invite(number)
  }

  /** Follows "Each other host". */
  async invite(number: number, name = `n${number}`, flags = ''): Promise<Machine> {
    const printed = await this.first.run(MANUAL.invite)
    const commands = filledIn(MANUAL.join, 'rotunda join INVITATION', `${printed} ${flags}`)
    return this.#setUp(name, number, filledIn(commands, '10.0.0.2', `10.0.0.${number}`))
  }

  async #setUp(name: string, number: number, commands: string): Promise<Machine> {
    const host = await this.#network.add(name, number)
    this.hosts.push(host)
    this.copyRelease(host)
    await host.run(`${MANUAL.installPackage}${commands}ln -s /etc/rotunda/ca.pem .`)
    await this.untilJoined(host)
    return host
  }

  /** Waits until the first start after `init` or `join` has made the host's tokens. */
  async untilJoined(host: Machine): Promise<void> {
    await this.untilHealthy(host, 'ready')
    await host.run('while [ -e /var/lib/rotunda/first-start ]; do [ -e /run/rotunda.pid ]; sleep 0.1; done')
  }

  /** Follows "Add a host" of the setup by hand. */
  async add(number: number): Promise<Machine> {
    const host = await this.#newHost(number, this.first.read('/etc/rotunda/secret'), this.first.read(CONFIG))
    await host.run(MANUAL.install + MANUAL.start)
    await this.#makeTokens(host)
    this.updateJoin()
    return host
  }

  /** Destroys the machine of a member. */
  async lose(host: Machine): Promise<void> {
    this.hosts = this.hosts.filter((other) => other !== host)
    await host.destroy()
  }

  updateJoin(): void {
    const keys = JSON.stringify({ join: this.hosts.map(({ address }) => `${address}:7500`) })
    for (const host of this.hosts) if (this.#byHand.has(host)) this.configure(host, keys)
  }

  /** Sets keys in a host's configuration file. */
  configure(host: Machine, keys: string): void {
    host.write(CONFIG, JSON.stringify({ ...JSON.parse(host.read(CONFIG)), ...ownKeys(host, keys) }))
  }

  /** Throws unless the unit has also asked the cluster, and got a yes. `scheme` is what the node speaks afterwards. */
  async restart(host: Machine, scheme = 'https'): Promise<void> {
    const before = journalOf(host).length
    await host.run(filledIn(MANUAL.restart, `https://${EXAMPLE_ADDRESS}`, `${scheme}://${host.address}`))
    const journal = journalOf(host).slice(before)
    if (!journal.includes(`Ok to stop ${host.name}`) || !journal.includes('ExecStop exited with 0'))
      throw new Error(`the stop guard of ${host.name} has failed:\n${journal}`)
  }

  /** The same, with a SIGKILL for all processes of the member in place of the stop. */
  async killAndStart(host: Machine): Promise<void> {
    const kill = `pid=$(cat /run/rotunda.pid) && kill -KILL $pid $(pgrep --parent $pid) &&
      while [ -e /run/rotunda.pid ]; do sleep 0.05; done && systemctl start rotunda`
    const commands = filledIn(MANUAL.restart, EXAMPLE_ADDRESS, host.address)
    this.killed.push(host)
    await host.run(filledIn(commands, 'systemctl restart rotunda', kill))
  }

  async rollingRestart(): Promise<void> {
    for (const host of this.hosts) await this.restart(host)
  }

  async untilHealthy(host: Machine, check: 'ready' | 'settled'): Promise<void> {
    const curl = `curl --fail --silent --cacert ca.pem ${this.urlOf(host)}/health/${check}`
    const waiting = `until ${curl}; do [ -e /run/rotunda.pid ]; sleep 0.5; done`
    if ((await host.attempt(waiting)).code !== 0)
      throw new Error(`${host.name} is not ${check}:\n${journalOf(host)}`)
  }

  /** Waits until `look` returns no complaint. Throws with the last one. */
  async untilRight(look: () => Promise<string | undefined>): Promise<void> {
    let complaint: string | undefined
    const isRight = async () => {
      complaint = await look()
      return complaint === undefined
    }
    await until('', isRight, PATIENCE_MS).catch((error) => {
      throw complaint === undefined ? error : new Error(complaint)
    })
  }

  async #newHost(number: number, secret: string, config: string, manual?: HandSetup): Promise<Machine> {
    const host = await this.#network.add(`n${number}`, number)
    this.hosts.push(host)
    this.copyRelease(host)
    this.#byHand.add(host)
    await this.issueCertificate(host, manual)
    host.write('secret', secret)
    host.write('config.json', JSON.stringify(ownKeys(host, config)))
    return host
  }

  async #makeTokens(host: Machine, { hostTokens } = BY_HAND_TODAY): Promise<void> {
    await this.untilHealthy(host, 'ready')
    await host.run(filledIn(hostTokens, `https://${EXAMPLE_ADDRESS}:7400`, this.urlOf(host)))
  }
}

/** The keys of a configuration file, with the host's own address in those that need it. */
function ownKeys({ address }: Machine, json: string): object {
  return JSON.parse(json, (key, value) =>
    ['listen', 'peerListen', 'url'].includes(key) ? value.replace(/10\.0\.0\.\d+/g, address) : value,
  )
}

export function journalOf(host: Machine): string {
  return host.read('/var/log/rotunda.log')
}
