/**
 * Renders the chart with the real helm, and plays a StatefulSet and its disruption budget on real nodes. Arguments,
 * probe and budget come from the manifests; only addresses and mounts are exchanged.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { ExecutionContext } from 'ava'
import { parseAllDocuments } from 'yaml'
import { ROOT } from '../../../house/repository.js'
import { needing } from '../../../support/needing.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import type { Manifest } from '../../../support/processes/control-plane.js'
import { rotunda } from '../../../support/processes/run.js'
import { httpToAll } from '../../../support/processes/stored.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

const withHelm = needing('helm', spawnSync('helm', ['version']).status === 0)

const TEMPLATE = ['template', 'db', '--namespace=shop', join(ROOT, 'examples/deployment/helm')]

function render(...values: string[]) {
  const args = [...TEMPLATE, ...['tls=true', ...values].flatMap((one) => ['--set', one])]
  const all: Manifest[] = parseAllDocuments(execFileSync('helm', args, { encoding: 'utf8' })).map(
    (document) => {
      if (document.errors.length > 0) throw document.errors[0]
      return document.toJS()
    },
  )
  const find = (kind: string, name = 'db') =>
    all.find((one) => one.kind === kind && one.metadata.name === name)
  const set = find('StatefulSet').spec
  return { all, find, set, container: set.template.spec.containers[0] }
}

/** Makes the CA as the manual does, with the names that it has in the secret and in a job. Returns its certificate. */
function makeCa(directory: string): string {
  const page = readFileSync(join(ROOT, 'docs/operate/kubernetes.md'), 'utf8')
  const script = `${/^openssl req .*\n.*/m.exec(page)![0]}; mv ca.key tls.key; cp ca.pem tls.crt; mv ca.pem ca.crt`
  execFileSync('sh', ['-ec', script], { cwd: directory, stdio: 'pipe' })
  return readFileSync(join(directory, 'tls.crt'), 'utf8')
}

/** A low transfer rate stands for much data. */
const VALUES = ['drainSeconds=0', 'flags={--transfer-rate=1MiB,--partitions=16}']
const WAIT_MS = 90_000

class StatefulSet {
  chart = render(...VALUES)
  readonly pods: TestNode[] = []
  readonly secretFile: string
  readonly ca: string
  readonly #directory: string
  readonly #slots: readonly TestNode[]

  constructor(t: ExecutionContext, { nodes, directory }: ProcessCluster) {
    this.#slots = nodes
    this.#directory = directory
    this.ca = makeCa(directory)
    this.secretFile = join(directory, 'secret')
    t.teardown(async () => {
      await Promise.all(this.pods.map((pod) => pod.kill()))
      if (!t.passed) for (const { lines } of this.pods) t.log(lines.slice(-20).join('\n'))
    })
  }

  /** `helm upgrade`: scales, and replaces the pods from the last one down if their template has changed. */
  async apply(...values: string[]): Promise<void> {
    const [before, running] = [this.chart.set.template, this.pods.length]
    this.chart = render(...VALUES, ...values)
    const { replicas, template } = this.chart.set
    for (const pod of this.pods.splice(replicas)) await pod.stop()
    for (let ordinal = running; ordinal < replicas; ordinal++) this.create(ordinal)
    if (isDeepStrictEqual(before, template)) return
    for (let ordinal = Math.min(running, replicas) - 1; ordinal >= 0; ordinal--) {
      await this.pods[ordinal]!.stop()
      this.create(ordinal)
      await until(`pod ${ordinal} is ready`, () => this.isReady(this.pods[ordinal]!), WAIT_MS)
    }
  }

  create(ordinal: number): void {
    const { container, find } = this.chart
    const { port, peerPort, directory } = this.#slots[ordinal]!.setup
    const variable = (wanted: string): string => {
      const { fieldRef, configMapKeyRef: map } = container.env.find(
        ({ name }: Manifest) => name === wanted,
      ).valueFrom
      return fieldRef === undefined ? find('ConfigMap', map.name).data[map.key] : `db-${ordinal}`
    }
    const address = (number: number, isPeers: boolean) =>
      `127.0.0.1:${this.#slots[number]!.setup[isPeers ? 'peerPort' : 'port']}`
    const args: string[] = container.args.map((text: string) =>
      text
        .replace(/\$\((\w+)\)/g, (_, name) => variable(name))
        .replace(/db-(\d+)\.db:(7[45]00)/g, (_, number, at) => address(Number(number), at === '7500'))
        .replace('/etc/rotunda/secret', this.secretFile)
        .replace('/etc/rotunda-tls', this.#directory),
    )
    const name = args.find((one) => one.startsWith('--name='))!.slice('--name='.length)
    const flags = args.slice(1).filter((one) => !/^--(name|data|listen|peer-listen)=/.test(one))
    this.pods[ordinal] = new TestNode({ name, port, peerPort, directory, flags, ca: this.ca })
    this.pods[ordinal].launch()
  }

  /** `kubectl exec` in the first pod. */
  exec(args: readonly string[]) {
    const variables = this.chart.container.env.flatMap(({ name, value }: Manifest) =>
      value === undefined
        ? []
        : [
            [
              name,
              value.replace('7400', this.pods[0]!.setup.port).replace('/etc/rotunda-tls', this.#directory),
            ],
          ],
    )
    return rotunda(args, { env: Object.fromEntries(variables) })
  }

  isReady(pod: TestNode): Promise<boolean> {
    return pod.passes(this.chart.container.readinessProbe.httpGet.path)
  }

  async countReady(): Promise<number> {
    return (await Promise.all(this.pods.map((pod) => this.isReady(pod)))).filter(Boolean).length
  }

  untilAllReady(): Promise<void> {
    return until('all pods are ready', async () => (await this.countReady()) === this.pods.length, WAIT_MS)
  }

  /** Drains the pod's machine as soon as the budget allows. Its volume is local, and stays behind. */
  async evict(ordinal: number): Promise<void> {
    const needed = this.pods.length - this.chart.find('PodDisruptionBudget').spec.maxUnavailable
    await until('the budget allows an eviction', async () => (await this.countReady()) > needed, WAIT_MS)
    await this.pods[ordinal]!.stop()
    this.deleteVolume(ordinal)
    this.create(ordinal)
  }

  deleteVolume(ordinal: number): void {
    rmSync(this.#slots[ordinal]!.setup.directory, { recursive: true })
  }
}

withHelm('the chart limits memory, lets unready pods find each other, and renders with every option', (t) => {
  const { find, set, container } = render()
  t.is(container.resources.limits.memory, container.resources.requests.memory)
  t.is(set.podManagementPolicy, 'Parallel')
  t.true(find('Service', set.serviceName).spec.publishNotReadyAddresses)
  t.is(container.livenessProbe.httpGet.path, '/health/live')
  t.is(render('replicas=5').find('ConfigMap').data.join.split(',').length, 5)
  const all = render('tlsSecretName=tls', 'zones=true', 'monitor.enabled=true', 'allowHosts={a.example}')
  t.is(all.container.readinessProbe.httpGet.scheme, 'HTTPS')
  t.truthy(all.find('PodMonitor'))
  const jobs = render('backup.enabled=true', 'backup.restoreFlags={--bucket=carts}')
  t.is(jobs.all.find(({ kind }) => kind === 'Job').spec.template.spec.securityContext.fsGroup, 1000)
  t.regex(JSON.stringify(jobs.find('CronJob', 'db-restore')), /"restore",.*"--bucket=carts"\]/)
})

withHelm('helm template needs a choice of TLS, and probes, jobs and Prometheus follow it', (t) => {
  const refusal = (...args: string[]) =>
    spawnSync('helm', [...TEMPLATE, ...args], { encoding: 'utf8' }).stderr
  t.regex(refusal(), /cannot tell a new release .* tls=true .* tls=false/)
  t.regex(refusal('--is-upgrade'), /cut off the clients .* tls=false/)
  t.regex(refusal('--set', 'tls=auto'), /tls must be true or false/)
  t.regex(refusal('--set', 'tls=false,tlsSecretName=own'), /Remove one of the two/)
  const used = (...values: string[]) => {
    const { find, set, container } = render('backup.enabled=true', 'monitor.enabled=true', ...values)
    const job = find('CronJob', 'db-backup').spec.jobTemplate.spec.template.spec
    const secretOf = ({ volumes }: Manifest) => volumes.find(({ name }: Manifest) => name === 'tls')?.secret
    const [{ scheme, tlsConfig }] = find('PodMonitor').spec.podMetricsEndpoints
    return [
      [container.readinessProbe.httpGet.scheme, container.livenessProbe.httpGet.scheme, scheme],
      job.containers[0].args.find((arg: string) => arg.startsWith('--url=')).split(/[=:]/)[1],
      [secretOf(set.template.spec)?.secretName, secretOf(job)?.secretName, tlsConfig?.ca.secret.name],
      [secretOf(job)?.items.map(({ key }: Manifest) => key), tlsConfig?.ca.secret.key],
    ]
      .flat(2)
      .filter(Boolean)
      .join(' ')
  }
  t.is(used(), 'HTTPS HTTPS https https rotunda-ca rotunda-ca rotunda-ca tls.crt tls.crt')
  t.is(used('tls=null', 'tlsSecretName=own'), 'HTTPS HTTPS https https own own own ca.crt ca.crt')
  t.is(used('tls=false'), 'HTTP HTTP http')
})

withHelm('the chart always says whether tokens are required, so that no upgraded pod exits', (t) => {
  const variable = { name: 'ROTUNDA_REQUIRE_AUTH', value: 'false' }
  const said = ({ container: { args, env } }: ReturnType<typeof render>) => [
    args.includes('--require-auth'),
    env.some((one: Manifest) => isDeepStrictEqual(one, variable)),
  ]
  t.deepEqual(said(render()), [true, false])
  t.deepEqual(said(render('requireAuth=false')), [false, true])
})

withHelm('the CronJob adds a point with a token, and is not taken for a node', async (t) => {
  t.is(render().find('CronJob', 'db-backup'), undefined)
  t.regex(
    JSON.stringify(render('backup.enabled=true', 'backup.flags={--adopt}').find('CronJob', 'db-backup')),
    /"--adopt"\]/,
  )
  t.truthy(render('backup.enabled=true', 'tlsSecretName=tls').find('CronJob', 'db-backup'))
  const { find, set } = render('backup.enabled=true')
  const { metadata, spec } = find('CronJob', 'db-backup').spec.jobTemplate.spec.template
  t.notDeepEqual(metadata.labels, set.selector.matchLabels)
  t.truthy(find('PersistentVolumeClaim', spec.volumes[0].persistentVolumeClaim.claimName))
  const { nodes, directory } = await ProcessCluster.prepare(t, { nodes: 1, flags: ['--require-auth'] })
  const node = new TestNode({ ...nodes[0]!.setup, ca: makeCa(directory) })
  t.teardown(() => node.kill())
  node.launch(
    '--tls=auto',
    '--tls-ca',
    join(directory, 'tls.crt'),
    '--tls-ca-key',
    join(directory, 'tls.key'),
  )
  await node.untilReady()
  const { url } = node
  const secret = ['--secret-file', join(directory, 'secret'), '--out', join(directory, 'token')]
  await rotunda(['token', 'create', 'backup', '--scope', 'admin', ...secret, '--url', url], {
    env: { ROTUNDA_CA: join(directory, 'tls.crt') },
  })
  const restore = find('CronJob', 'db-restore').spec
  t.true(restore.suspend)
  for (const { containers } of [spec, restore.jobTemplate.spec.template.spec]) {
    const args = (containers[0].args as string[]).map((arg) =>
      arg.replace(/\/backups|\/etc\/rotunda-(token|tls)/, directory).replace('https://db-clients:7400', url),
    )
    const { code, stderr } = await rotunda(args)
    t.deepEqual([code, stderr], [0, ''], args[0])
  }
})

withHelm('install, upgrade, drains with lost volumes, a cold start and scaling lose no key', async (t) => {
  t.timeout(600_000)
  const set = new StatefulSet(t, await ProcessCluster.prepare(t, { nodes: 4 }))
  await set.apply()
  await set.untilAllReady()
  // Node checks the certificate against the header.
  const statusAs = async (host: string) =>
    (await set.pods[0]!.request('GET', '/v1/kv/b/k', { headers: { host } })).status
  for (const host of [
    'db-clients',
    'db-clients.shop',
    'db-clients.shop.svc.cluster.local',
    'db-0.db.shop.svc',
  ])
    t.is(await statusAs(host), 401, host)
  await t.throwsAsync(statusAs('db-clients.other'), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
  const secret = ['--secret-file', set.secretFile, '--connection-string']
  const made = await set.exec(['token', 'create', 'root', '--scope', 'admin', ...secret])
  const string = made.stdout.toString()
  const token = string.trim().split('token=')[1]!
  const headers = { Authorization: `Bearer ${token}` }
  const paths = Array.from({ length: 30 }, (_, index) => `/v1/kv/b/k${index}`)
  for (const path of paths) {
    const wanted = { headers, body: randomBytes(60_000) }
    const { url, setup } = set.pods[0]!
    t.like(await httpToAll('PUT', `${url}${path}?w=all&replace=true`, { ...wanted, ca: setup.ca }), {
      status: 204,
    })
  }
  const hasAllKeys = async (after: string) => {
    await set.untilAllReady()
    for (const path of paths) t.is((await set.pods[0]!.request('HEAD', path, { headers })).status, 200, after)
  }

  const upgraded = 'image=rotunda:next'
  await set.apply(upgraded)
  for (const ordinal of [0, 1, 2]) await set.evict(ordinal)
  await hasAllKeys('the drains')

  await Promise.all(set.pods.map((pod) => pod.kill()))
  for (const ordinal of [0, 1, 2]) set.create(ordinal)
  await hasAllKeys('a cold start')

  const first = [...set.pods]
  await set.apply(upgraded, 'replicas=4')
  await set.untilAllReady()
  t.like(await rotunda(['leave', 'db-3', '--wait'], { env: { ROTUNDA_URL: string } }), { code: 0 })
  await set.apply(upgraded)
  await set.apply(upgraded, 'replicas=4')
  await set.pods[3]!.ended()
  t.regex(set.pods[3]!.lines.join('\n'), /has left the cluster.*delete its volume claim/)
  set.deleteVolume(3)
  set.create(3)
  await hasAllKeys('scaling down and up')
  t.true(
    first.every((pod) => pod.isRunning),
    'scaling restarts no pod',
  )
})
