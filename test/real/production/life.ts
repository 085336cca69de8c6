/** The steps of a production cluster's life. They follow each other, and the shop works throughout. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { LAUNCHER } from '../../support/processes/run.js'
import { checkClosed, checkDoctor, checkJournal, checkShares, checkTlsOnly } from './checks.js'
import { type Deployment, journalOf } from './deployment.js'
import { leaveAndReturn, returnOfReplaced } from './hosts.js'
import { filledIn, MANUAL, manualOfLastRelease } from './manual.js'
import { CORES, type Machine } from './network.js'
import type { Settings, Shop } from './shop.js'

const SAME_KEYS = /^Keys: secret \w+, CA \w+ on all members$/m
const OPEN = /anyone who reaches --listen/
const CLEAR = /client traffic is not encrypted/
const MIXED = /different builds/
const SERIES = '/var/lib/rotunda-backups'

const CA = '/etc/rotunda/ca.pem'

/**
 * How a cluster begins: with `rotunda init`, by the manual of the last release, that without TLS and tokens, or with the
 * `init` of the last release.
 */
export const BEGINNINGS = ['init', 'last-release', 'open', 'last-init'] as const
export type Beginning = (typeof BEGINNINGS)[number]

type Steps = Record<string, () => Promise<unknown>>

export class Life {
  readonly #cluster: Deployment
  readonly #shop: Shop
  /** The command of the last release. */
  readonly #previous: string
  readonly #rclone: string
  readonly #oldManual: ReturnType<typeof manualOfLastRelease>
  /** The shop's token, or its connection string. */
  #credential = ''
  #certificate: Pick<Settings, 'cert' | 'key'> = {}
  #isClosed = false

  constructor(cluster: Deployment, shop: Shop, previous: string, rclone: string) {
    this.#cluster = cluster
    this.#shop = shop
    this.#previous = previous
    this.#rclone = rclone
    this.#oldManual = manualOfLastRelease(join(previous, '../..'))
  }

  readonly steps: Record<Beginning, Steps> = {
    init: {
      'found a cluster with init and join': () => this.#init(),
      'replace a token': () => this.#replaceToken(),
      'replace a lost admin token': () => this.#cluster.hosts[2]!.run(MANUAL.newAdminToken),
      'replace the secret by hand': () => this.#rotateSecret(),
      'replace the CA by hand': () => this.#replaceCa(),
      'rotate the keys': () => this.#rotate(),
      'invite a node': () => this.#cluster.invite(4),
      'replace a dead machine under its name': () =>
        this.#replaceMachine(() => this.#cluster.invite(5, 'n2')),
      'let the first host leave and return': () => leaveAndReturn(this.#cluster),
      'switch a replaced machine on': () => returnOfReplaced(this.#cluster, 6),
      'refill a lost disk': () => this.#refill(),
      'change the number of processes': () => this.#changeCores(),
      'undo two mistakes from a backup': () => this.#undoMistakes(),
      'remove a node': () => this.#removeNode(),
      'restore to a new cluster': () => this.#restoreToNewCluster(),
    },
    'last-release': {
      'found a cluster by the manual of the last release': () => this.#foundByOldManual(),
      upgrade: () => this.#upgrade(),
      'roll one node back': () => this.#rollBack(),
      'upgrade it again': () => this.#install(LAUNCHER, [this.#cluster.hosts[1]!]),
      'replace a token': () => this.#replaceToken(),
      'replace a lost admin token': () => this.#cluster.hosts[2]!.run(MANUAL.newAdminToken),
      'renew the certificates': () => this.#renewCertificates(),
      'add a node by hand': () => this.#cluster.add(4),
      'change to tls: auto': () => this.#changeToAuto(),
      'rotate the keys': () => this.#rotate(),
      'replace a dead machine under another name': () =>
        this.#replaceMachine(async () => {
          // The doctor calls a silent member unreachable a moment before its connections are closed.
          await this.#cluster.untilRight(async () => {
            const { code, stderr } = await this.#cluster.first.attempt(MANUAL.replace)
            if (code !== 0) assert.match(stderr, /n2 is alive/)
            return code === 0 ? undefined : stderr
          })
          await this.#cluster.first.run(MANUAL.hurry)
          await this.#cluster.invite(5)
        }),
      'remove a node': () => this.#removeNode(),
      'restore to a new cluster': () => this.#restoreToNewCluster(),
    },
    open: {
      'found an open cluster on the last release': () => this.#foundOpen(),
      'upgrade it, and keep it open': () => this.#install(LAUNCHER, this.#cluster.hosts, openUnit),
      'turn TLS on': () => this.#turnTlsOn(),
      'turn tokens on': () => this.#turnTokensOn(),
      'require client certificates': () => this.#requireCertificates(),
    },
    'last-init': {
      'found a cluster with init and join of the last release': () => this.#init(this.#previous),
      'upgrade with kills': () => this.#installByKills(LAUNCHER),
      'roll all nodes back with kills': () => this.#installByKills(this.#previous),
    },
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
      checkJournal(host, cluster.killed)
      if (cluster.scheme === 'https') await checkTlsOnly(host)
      if (this.#isClosed) await checkClosed(cluster, host)
      const anonymous = await this.#shop.tryToRead({ urls: [cluster.urlOf(host)], ca: host.read(CA) })
      assert.equal(anonymous, this.#isClosed ? 'UNAUTHENTICATED' : 'served')
    }
    return calls
  }

  /** The same as URLs, a CA and a token, which every release takes. */
  #settingsInParts(): Settings {
    const cluster = this.#cluster
    const token = this.#credential.split('/token=').at(-1)
    const urls = cluster.hosts.map((host) => cluster.urlOf(host))
    return { urls, ca: cluster.first.read(CA), ...this.#certificate, ...(token && { token }) }
  }

  #settings(): Settings {
    const isString = this.#credential.startsWith('rotunda://')
    return isString ? { urls: [this.#credential], ...this.#certificate } : this.#settingsInParts()
  }

  async #restartShop(credentialFile?: string): Promise<void> {
    if (credentialFile !== undefined) this.#credential = this.#cluster.first.read(credentialFile).trim()
    await this.#shop.start(this.#settings())
  }

  async #init(launcher = LAUNCHER): Promise<void> {
    const old = launcher === LAUNCHER ? undefined : this.#oldManual
    const { timer, shopToken } = old ?? MANUAL
    await this.#cluster.init(launcher, old)
    await this.#cluster.first.run(timer + shopToken)
    await this.#restartShop('shop.url')
    this.#isClosed = true
  }

  async #foundByOldManual(): Promise<void> {
    await this.#cluster.found(this.#previous, this.#oldManual)
    await this.#cluster.first.run(this.#oldManual.timer + this.#oldManual.shopToken)
    await this.#restartShop('shop.url')
    this.#isClosed = true
  }

  /** The same, less the settings that later steps add. */
  async #foundOpen(): Promise<void> {
    const cluster = this.#cluster
    cluster.scheme = 'http'
    await cluster.found(this.#previous, this.#oldManual, (host) => {
      const config = JSON.parse(host.read('config.json'))
      for (const keys of [MANUAL.tlsKeys, MANUAL.authKeys])
        for (const key of Object.keys(JSON.parse(keys))) delete config[key]
      host.write('config.json', JSON.stringify({ ...config, requireAuth: false, url: cluster.urlOf(host) }))
      openUnit(host)
    })
    await cluster.first.run(this.#oldManual.timer)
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
    await this.#restartShop('shop.url')
    for (const host of cluster.hosts) cluster.configure(host, MANUAL.authKeys)
    await cluster.rollingRestart()
    this.#isClosed = true
  }

  async #install(
    launcher: string,
    hosts: readonly Machine[],
    editUnit?: typeof openUnit,
    restart = (host: Machine) => this.#cluster.restart(host, this.#cluster.scheme),
  ): Promise<void> {
    const cluster = this.#cluster
    await cluster.collect(launcher, launcher === LAUNCHER ? undefined : this.#oldManual)
    for (const host of hosts) {
      cluster.copyRelease(host)
      editUnit?.(host)
      await host.run(MANUAL.upgrade)
      await restart(host)
      await host.run(`grep --fixed-strings '${dirname(launcher)}/kernel/' /proc/$(cat /run/rotunda.pid)/maps`)
    }
  }

  #installByKills(launcher: string): Promise<void> {
    const cluster = this.#cluster
    return this.#install(launcher, cluster.hosts, undefined, (host) => cluster.killAndStart(host))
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
    const old = this.#settingsInParts()
    await cluster.first.run(MANUAL.secondShopToken)
    await this.#restartShop('shop-2.url')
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
    for (const host of cluster.hosts) await this.#checkRefused(host, old)
  }

  async #replaceCa(): Promise<void> {
    const cluster = this.#cluster
    const { first, hosts } = cluster
    const old = this.#settings()
    await first.run(MANUAL.newCa)
    for (const host of hosts.slice(1)) cpSync(first.path('new'), host.path('new'), { recursive: true })
    for (const host of hosts) await host.run(MANUAL.trustBothCas)
    await first.run(filledIn(MANUAL.secondShopToken, 'shop-2', 'shop-3'))
    await this.#restartShop('shop-3.url')
    for (const host of hosts) await host.run(MANUAL.signWithNewCa)
    await cluster.untilRight(async () => {
      const { code } = await first.attempt(`for host in ${hosts.map(({ address }) => address).join(' ')}; do
        for core in '' /2; do rotunda status --ca new/ca.pem --token-file /etc/rotunda/admin.token --url https://$host:7400$core; done
      done`)
      return code === 0 ? undefined : 'a node still shows a certificate of the old CA'
    })
    for (const host of hosts) await host.run(MANUAL.dropOldCa)
    // Nodes read their files every few seconds.
    await cluster.untilRight(async () => {
      const status = await first.run('rotunda status')
      return SAME_KEYS.test(status) ? undefined : `a node still trusts the old CA:\n${status}`
    })
    assert.equal(await this.#shop.tryToRead(this.#settings()), 'served')
    await this.#checkNotTrusted(old)
  }

  /** The last host is off at first, and two commands are killed halfway. */
  async #rotate(): Promise<void> {
    const cluster = this.#cluster
    const { first, hosts } = cluster
    const [second, last] = [hosts[1]!, hosts.at(-1)!]
    const old = { settings: this.#settings(), secret: first.read('/etc/rotunda/secret') }
    const killedWhen = (command: string, condition: string) =>
      `${command.trim()} &>killed.log & until ${condition}; do kill -0 $!; sleep 0.05; done; kill -9 $! || true`
    for (const host of hosts) await host.run(`ln -sf ${CA} .`)
    await last.run('systemctl stop rotunda')
    const fetchKeys = filledIn(MANUAL.fetchKeys, 'rotunda rotate ROTATION', await first.run(MANUAL.rotate))
    await second.run(killedWhen(fetchKeys, '[ -e /var/lib/rotunda/rotation ]'))
    for (const host of hosts.slice(1, -1)) await host.run(fetchKeys)
    await first.run(killedWhen(MANUAL.finishRotation, `grep -q '${last.name} (unreachable)' killed.log`))
    await last.run('systemctl start rotunda')
    await cluster.untilHealthy(last, 'ready')
    await checkDoctor(cluster, [new RegExp(`^A rotation is not finished.* on ${last.name}$`)])
    await last.run(fetchKeys)
    assert.equal(await this.#shop.tryToRead(old.settings), 'served')
    await first.run(filledIn(MANUAL.secondShopToken, 'shop-2', 'shop-4'))
    await this.#restartShop('shop-4.url')
    await second.run(MANUAL.finishRotation)
    for (const host of hosts) {
      assert.equal(
        await host.run(`grep -rlF -e '${old.secret.trim()}' /etc/rotunda /var/lib/rotunda || true`),
        '',
      )
      await this.#checkRefused(host, old.secret)
      await host.run(MANUAL.renewAdminToken)
    }
    assert.match(await first.run('rotunda status'), SAME_KEYS)
    await this.#checkNotTrusted(old.settings)
  }

  async #checkRefused(host: Machine, secret: string): Promise<void> {
    host.write('former-secret', secret)
    const { stderr } = await host.attempt(
      'rotunda token create late --scope admin --secret-file former-secret',
    )
    assert.match(stderr, /UNAUTHENTICATED/)
  }

  async #checkNotTrusted({ urls }: Settings): Promise<void> {
    const { stderr } = await this.#cluster.first.attempt(
      `env -u ROTUNDA_CONFIG -u ROTUNDA_TOKEN_FILE ROTUNDA_URL=${urls} rotunda status`,
    )
    assert.match(stderr, /is not from the CA in the connection string/)
  }

  /** Follows "A cluster without tls: auto", with the CA that has signed the certificates. */
  async #changeToAuto(): Promise<void> {
    const cluster = this.#cluster
    for (const host of cluster.hosts) {
      host.write('ca.key', cluster.desk.read('ca.key'))
      await host.run('install -o rotunda -m 400 ca.key /etc/rotunda/')
      const { tlsCert: _, tlsKey: __, ...config } = JSON.parse(host.read('/etc/rotunda/config.json'))
      host.write('/etc/rotunda/config.json', JSON.stringify({ ...config, tls: 'auto' }))
    }
    await cluster.rollingRestart()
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

  async #replaceMachine(replace: () => Promise<unknown>): Promise<void> {
    const cluster = this.#cluster
    await cluster.lose(cluster.hosts[1]!)
    await cluster.untilRight(async () => {
      const { stdout } = await cluster.first.attempt('rotunda doctor')
      return /^now +n2 has been unreachable/m.test(stdout)
        ? undefined
        : `the doctor does not say that n2 is down:\n${stdout}`
    })
    await replace()
    cluster.updateJoin()
  }

  async #refill(): Promise<void> {
    // The last host was replaced twice, and after a third loss within the hour the doctor names it.
    const host = this.#cluster.hosts[1]!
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
    await first.run(
      `${MANUAL.scopesForCertificate}rotunda put carts user-1 good; systemctl start rotunda-backup`,
    )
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
    await cluster.untilRight(async () => {
      const tokens = await cluster.first.run('rotunda token list')
      return /(admin|status)-n4 /.test(tokens) ? `n4 has left, and still has a token:\n${tokens}` : undefined
    })
    cluster.updateJoin()
  }

  /** The shop stops before the last backup, so the new cluster must have every write that was ever acknowledged. */
  async #restoreToNewCluster(): Promise<void> {
    const cluster = this.#cluster
    await this.#shop.stop()
    await this.#copyOffsite()
    await cluster.first.run('systemctl start rotunda-backup')
    for (const host of cluster.hosts) await cluster.lose(host)
    await cluster.init(LAUNCHER)
    await cluster.first.run(MANUAL.timer)
    await this.#copyOffsite()
    await cluster.first.run(MANUAL.restoreOffsite)
    await cluster.first.run(MANUAL.shopToken)
    await this.#restartShop('shop.url')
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

/** Takes the flag out of the unit in a host's setup folder. */
function openUnit(host: Machine): void {
  host.write('rotunda.service', filledIn(host.read('rotunda.service'), ' --require-auth', ''))
}
