/** The steps of one production cluster's life. They follow each other, and the shop works throughout. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { dirname } from 'node:path'
import { LAUNCHER } from '../../support/processes/run.js'
import { checkClosed, checkDoctor, checkJournal, checkShares, checkTlsOnly } from './checks.js'
import { type Deployment, journalOf } from './deployment.js'
import { filledIn, MANUAL } from './manual.js'
import { CORES, type Machine } from './network.js'
import type { Settings, Shop } from './shop.js'

const OPEN = /anyone who reaches --listen/
const CLEAR = /client traffic is not encrypted/
const MIXED = /different builds/
const SERIES = '/var/lib/rotunda-backups'

export class Life {
  readonly #cluster: Deployment
  readonly #shop: Shop
  /** The command of the last release. */
  readonly #previous: string
  readonly #rclone: string
  #token: string | undefined
  #certificate: Pick<Settings, 'cert' | 'key'> = {}
  #isClosed = false

  constructor(cluster: Deployment, shop: Shop, previous: string, rclone: string) {
    this.#cluster = cluster
    this.#shop = shop
    this.#previous = previous
    this.#rclone = rclone
  }

  readonly steps: Record<string, () => Promise<void>> = {
    'found an open cluster on the last release': () => this.#found(),
    'turn TLS on': () => this.#turnTlsOn(),
    'turn tokens on': () => this.#turnTokensOn(),
    upgrade: () => this.#upgrade(),
    'roll one node back': () => this.#rollBack(),
    'upgrade it again': () => this.#install(LAUNCHER, [this.#cluster.hosts[1]!]),
    'replace a token': () => this.#replaceToken(),
    'replace a lost admin token': async () => void (await this.#cluster.hosts[2]!.run(MANUAL.newAdminToken)),
    'rotate the secret': () => this.#rotateSecret(),
    'renew the certificates': () => this.#renewCertificates(),
    'add a node': async () => void (await this.#cluster.add(4)),
    'replace a dead machine': () => this.#replaceMachine(),
    'refill a lost disk': () => this.#refill(),
    'change the number of processes': () => this.#changeCores(),
    'undo two mistakes from a backup': () => this.#undoMistakes(),
    'remove a node': () => this.#removeNode(),
    'restore to a new cluster': () => this.#restoreToNewCluster(),
    'require client certificates': () => this.#requireCertificates(),
  }

  /** Throws unless all is well. Returns the number of the shop's calls since the last check. */
  async check(): Promise<number> {
    const cluster = this.#cluster
    for (const host of cluster.hosts) await cluster.untilHealthy(host, 'settled')
    await checkShares(cluster)
    const { calls, failed, wrong } = await this.#shop.audit()
    assert.deepEqual({ failed, wrong }, { failed: [], wrong: [] })
    const versions = await Promise.all(cluster.hosts.map((host) => host.run('rotunda --version')))
    await checkDoctor(cluster, [
      ...(this.#isClosed ? [] : [OPEN]),
      ...(cluster.scheme === 'https' ? [] : [CLEAR]),
      ...(new Set(versions).size === 1 ? [] : [MIXED]),
    ])
    for (const host of cluster.hosts) {
      checkJournal(host)
      if (cluster.scheme === 'https') await checkTlsOnly(host)
      if (this.#isClosed) await checkClosed(cluster, host)
      const anonymous = await this.#shop.tryToRead({ urls: [cluster.urlOf(host)], ca: host.read('ca.pem') })
      assert.equal(anonymous, this.#isClosed ? 'UNAUTHENTICATED' : 'served')
    }
    return calls
  }

  #settings(): Settings {
    const cluster = this.#cluster
    const urls = cluster.hosts.map((host) => cluster.urlOf(host))
    return {
      urls,
      ca: cluster.desk.read('ca.pem'),
      ...this.#certificate,
      ...(this.#token && { token: this.#token }),
    }
  }

  async #restartShop(tokenFile?: string): Promise<void> {
    if (tokenFile !== undefined) this.#token = this.#cluster.first.read(tokenFile).trim()
    await this.#shop.start(this.#settings())
  }

  /** The manual's setup, less the settings that the next two steps add. */
  async #found(): Promise<void> {
    const cluster = this.#cluster
    cluster.scheme = 'http'
    await cluster.found(this.#previous, (host) => {
      const config = JSON.parse(host.read('config.json'))
      for (const keys of [MANUAL.tlsKeys, MANUAL.authKeys])
        for (const key of Object.keys(JSON.parse(keys))) delete config[key]
      host.write('config.json', JSON.stringify({ ...config, url: cluster.urlOf(host) }))
      host.write('rotunda.service', filledIn(host.read('rotunda.service'), ' --require-auth', ''))
    })
    await cluster.first.run(MANUAL.timer)
    await this.#restartShop()
  }

  async #turnTlsOn(): Promise<void> {
    const cluster = this.#cluster
    for (const host of cluster.hosts) {
      await host.run(MANUAL.installCertificate)
      cluster.configure(host, MANUAL.tlsKeys)
    }
    await cluster.rollingRestart()
    cluster.scheme = 'https'
    await this.#restartShop()
    for (const host of cluster.hosts) cluster.configure(host, MANUAL.tlsOnlyKeys)
  }

  async #turnTokensOn(): Promise<void> {
    const cluster = this.#cluster
    await cluster.first.run(MANUAL.shopToken)
    await this.#restartShop('shop.token')
    for (const host of cluster.hosts) cluster.configure(host, MANUAL.authKeys)
    await cluster.rollingRestart()
    this.#isClosed = true
  }

  async #install(launcher: string, hosts: readonly Machine[]): Promise<void> {
    const cluster = this.#cluster
    await cluster.collect(launcher)
    for (const host of hosts) {
      cluster.copyRelease(host)
      await host.run(MANUAL.upgrade)
      await cluster.restart(host)
      await host.run(`grep --fixed-strings '${dirname(launcher)}/kernel/' /proc/$(cat /run/rotunda.pid)/maps`)
    }
  }

  async #upgrade(): Promise<void> {
    await this.#cluster.first.run(MANUAL.beforeUpgrade)
    await this.#install(LAUNCHER, this.#cluster.hosts)
  }

  async #rollBack(): Promise<void> {
    await this.#cluster.first.run(MANUAL.beforeUpgrade)
    await this.#install(this.#previous, [this.#cluster.hosts[1]!])
    await this.#cluster.first.run('systemctl start rotunda-backup')
  }

  async #replaceToken(): Promise<void> {
    const cluster = this.#cluster
    const old = this.#settings()
    await cluster.first.run(MANUAL.secondShopToken)
    await this.#restartShop('shop-2.token')
    await cluster.first.run(MANUAL.revokeShopToken)
    for (const url of old.urls)
      await cluster.untilRight(async () => {
        const outcome = await this.#shop.tryToRead({ ...old, urls: [url] })
        return outcome === 'UNAUTHENTICATED' ? undefined : `the revoked token gets "${outcome}" at ${url}`
      })
  }

  async #rotateSecret(): Promise<void> {
    const cluster = this.#cluster
    const old = cluster.first.read('/etc/rotunda/secret')
    await cluster.desk.run(MANUAL.newSecret)
    for (const host of cluster.hosts) host.write('new-secret', cluster.desk.read('new-secret'))
    for (const round of [MANUAL.addKey, MANUAL.signWithKey, MANUAL.dropKey]) {
      for (const host of cluster.hosts) await host.run(round)
      await cluster.rollingRestart()
    }
    for (const host of cluster.hosts) {
      host.write('former-secret', old)
      const { stderr } = await host.attempt(
        'rotunda token create late --scope admin --secret-file former-secret',
      )
      assert.match(stderr, /UNAUTHENTICATED/)
    }
  }

  async #renewCertificates(): Promise<void> {
    const cluster = this.#cluster
    for (const host of cluster.hosts) {
      await cluster.issueCertificate(host)
      await host.run(MANUAL.installCertificate)
    }
    for (const host of cluster.hosts)
      await cluster.untilRight(async () => {
        const served = await host.run(`openssl s_client -connect ${host.address}:7400 || true`)
        return served.includes(host.read('node.pem')) ? undefined : `${host.name} serves its old certificate`
      })
  }

  async #replaceMachine(): Promise<void> {
    const cluster = this.#cluster
    await cluster.lose(cluster.hosts[1]!)
    await cluster.untilRight(async () => {
      const { stdout } = await cluster.first.attempt('rotunda doctor')
      return /^now +n2 has been unreachable/m.test(stdout)
        ? undefined
        : `the doctor does not say that n2 is down:\n${stdout}`
    })
    await cluster.first.run(MANUAL.replace + MANUAL.hurry)
    await cluster.add(5)
  }

  async #refill(): Promise<void> {
    const host = this.#cluster.hosts.at(-1)!
    await host.run(MANUAL.emptyDisk)
    await this.#cluster.untilHealthy(host, 'settled')
    assert.match(journalOf(host), /"event":"rebuild-complete"/)
    // It has old values of the shop's keys, and the audit shows that none of them comes back.
    await host.run(filledIn(MANUAL.salvage, '/var/lib/rotunda ', '/var/lib/rotunda.* '))
  }

  /** Down to one, and up again to what the checks expect. */
  async #changeCores(): Promise<void> {
    const cluster = this.#cluster
    const host = cluster.hosts.at(-1)!
    for (const count of [1, CORES]) {
      cluster.configure(host, filledIn(MANUAL.coresKeys, '4', `${count}`))
      await cluster.restart(host)
      await checkShares(cluster, (each) => (each === host ? count : CORES))
    }
  }

  async #requireCertificates(): Promise<void> {
    const cluster = this.#cluster
    const { desk, first } = cluster
    const withoutCertificate = this.#settings()
    await desk.run(
      filledIn(filledIn(MANUAL.makeCertificate, '10.0.0.1', desk.address), 'CN=$address', 'CN=carts-service'),
    )
    this.#certificate = {
      cert: desk.read(`${desk.address}/node.pem`),
      key: desk.read(`${desk.address}/node.key`),
    }
    await this.#restartShop()
    for (const host of cluster.hosts) cluster.configure(host, MANUAL.clientCaKeys)
    await cluster.rollingRestart()
    assert.equal(await this.#shop.tryToRead(withoutCertificate), 'UNAUTHENTICATED')
    await first.run(`${MANUAL.scopesForCertificate}systemctl start rotunda-backup`)
    const curl = `curl --fail --silent --cacert ca.pem --cert node.pem --key node.key ${cluster.urlOf(first)}`
    assert.match(await desk.run(`cd ${desk.address}; ${curl}/v1/kv/carts/user-1`), /good/)
  }

  async #undoMistakes(): Promise<void> {
    const { first } = this.#cluster
    const contents = (bucket: string) => first.run(`rotunda list ${bucket} --values`)
    const rows = (text: string, count: number) =>
      Array.from({ length: count }, (_, at) => `${JSON.stringify({ id: `user-${at}`, text })}\n`).join('')
    first.write('good.ndjson', rows('good', 200))
    first.write('bad.ndjson', rows('bad', 100))
    await first.run(`for bucket in profiles carts; do rotunda import $bucket good.ndjson --key-field id; done
      systemctl start rotunda-backup`)
    const good = await contents('profiles')
    assert.equal(good.match(/good/g)?.length, 200)
    const since = new Date().toISOString()
    await first.run('rotunda import profiles bad.ndjson --key-field id; rotunda clear carts')
    assert.notEqual(await contents('profiles'), good)
    assert.equal(await contents('carts'), '')
    for (const undo of [MANUAL.undoWrites, MANUAL.undoClear])
      await first.run(filledIn(filledIn(undo, '/backups', SERIES), '2030-01-31T14:00Z', since))
    assert.equal(await contents('profiles'), good)
    assert.equal(await contents('carts'), good)
    const drill = filledIn(filledIn(MANUAL.drill, '/backups', SERIES), 'alice', 'user-1')
    assert.match(await first.run(drill), /"good"/)
    // The restores ran as root, and the timer's user must still be able to use the series.
    await first.run('systemctl start rotunda-backup')
  }

  async #removeNode(): Promise<void> {
    const cluster = this.#cluster
    const host = cluster.hosts.find(({ name }) => name === 'n4')!
    await host.run(MANUAL.leave)
    checkJournal(host)
    await cluster.lose(host)
    await cluster.first.run(MANUAL.afterLeave)
    cluster.updateJoin()
  }

  /** The shop stops before the last backup, so the new cluster must have every write that was ever acknowledged. */
  async #restoreToNewCluster(): Promise<void> {
    const cluster = this.#cluster
    await this.#shop.stop()
    await this.#copyOffsite()
    await cluster.first.run('systemctl start rotunda-backup')
    for (const host of cluster.hosts) await cluster.lose(host)
    await cluster.found(LAUNCHER)
    await cluster.first.run(MANUAL.timer)
    await this.#copyOffsite()
    await cluster.first.run(MANUAL.restoreOffsite)
    await cluster.first.run(MANUAL.shopToken)
    await this.#restartShop('shop.token')
    for (const host of cluster.hosts)
      await cluster.untilRight(async () => {
        const { code, stdout, stderr } = await host.attempt(MANUAL.lastCheck)
        return code === 0 ? undefined : `the last check fails on ${host.name}:\n${stdout}\n${stderr}`
      })
  }

  /** The off-site storage is a WebDAV server on the operator's machine. */
  async #copyOffsite(): Promise<void> {
    const { desk, first } = this.#cluster
    const server = `${desk.address}:8080`
    for (const machine of [desk, first])
      cpSync(this.#rclone, machine.path('/usr/local/bin/rclone'), { force: false })
    await desk.run(`mkdir -p storage
      pgrep --exact rclone || (rclone serve webdav storage --addr ${server} &>rclone.log &)
      until curl --silent ${server}; do sleep 0.2; done`)
    first.write('rclone.conf', `[s3]\ntype = webdav\nurl = http://${server}\n`)
    await first.run(MANUAL.offsite)
  }
}
