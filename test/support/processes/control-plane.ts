/**
 * A real Kubernetes API server, with etcd, controllers and the scheduler, on loopback. Machines and volumes are only
 * objects. No container runs: `playKubelet` reports what a kubelet would.
 */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { freePorts } from './free-ports.js'
import { until } from './until.js'

// biome-ignore lint/suspicious/noExplicitAny: manifests have any form
export type Manifest = any

export const WAIT_MS = 180_000
const CONTROLLERS = 'statefulset,job,serviceaccount,disruption,persistentvolume-binder'

/** The first of the needed programs that is not installed. */
export function missingProgram(): string | undefined {
  return ['helm', 'etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'].find(
    (program) => spawnSync(program, ['--help'], { stdio: 'ignore' }).error !== undefined,
  )
}

export class ControlPlane {
  readonly directory = mkdtempSync(join(tmpdir(), 'rotunda-kubernetes-'))
  readonly #token = randomUUID()
  readonly #children: ChildProcess[] = []
  /** Without the user's variables and home, no program finds another cluster. */
  readonly #env = { PATH: process.env.PATH, HOME: this.directory, KUBECONFIG: join(this.directory, 'config') }
  readonly #certificate = join(this.directory, 'apiserver.crt')
  #url = ''
  #failure: Error | undefined

  /** Call `stop` afterwards, also if this throws. */
  async start(): Promise<void> {
    const [port, ...etcdPorts] = await freePorts(3)
    const [etcd, peer] = etcdPorts.map((one) => `http://127.0.0.1:${one}`)
    this.#url = `https://127.0.0.1:${port}`
    this.#writeCredentials()
    process.once('exit', () => this.#kill())
    this.#run('etcd', [
      '--unsafe-no-fsync',
      `--listen-client-urls=${etcd}`,
      `--advertise-client-urls=${etcd}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
    ])
    // The API server gives up if etcd is slow to start.
    await this.#untilAnswers('etcd', async () => await (await fetch(`${etcd}/health`)).text())
    this.#run('kube-apiserver', [
      `--etcd-servers=${etcd}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
      `--secure-port=${port}`,
      `--cert-dir=${this.directory}`,
      '--token-auth-file=tokens.csv',
      '--service-account-key-file=accounts.key',
      '--service-account-signing-key-file=accounts.key',
      `--service-account-issuer=${this.#url}`,
      '--service-cluster-ip-range=10.96.0.0/24',
    ])
    await this.#untilAnswers('the API server', () => this.call('GET', '/readyz'))
    const common = ['--kubeconfig=config', '--secure-port=0', '--leader-elect=false']
    this.#run('kube-controller-manager', [
      ...common,
      `--controllers=${CONTROLLERS}`,
      '--pvclaimbinder-sync-period=1s',
      `--flex-volume-plugin-dir=${join(this.directory, 'plugins')}`,
    ])
    this.#run('kube-scheduler', common)
  }

  async stop(): Promise<void> {
    const running = this.#children.filter((child) => child.exitCode === null && child.signalCode === null)
    const ended = running.map((child) => once(child, 'exit'))
    this.#kill()
    await Promise.all(ended)
    rmSync(this.directory, { recursive: true, force: true })
  }

  /** Throws unless the status is 2xx or `tolerated`. */
  async call(method: string, path: string, body?: object, tolerated: number[] = []): Promise<Manifest> {
    if (this.#failure !== undefined) throw this.#failure
    const payload = JSON.stringify(body) ?? ''
    const headers = {
      'Content-Length': Buffer.byteLength(payload),
      Authorization: `Bearer ${this.#token}`,
      'Content-Type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
    }
    const sent = request(this.#url + path, {
      method,
      headers,
      ca: readFileSync(this.#certificate),
      agent: false,
    })
    const [answer] = (await once(sent.end(payload), 'response')) as [IncomingMessage]
    const said = await text(answer)
    if (answer.statusCode! >= 300 && !tolerated.includes(answer.statusCode!))
      throw new Error(`${method} ${path}: ${answer.statusCode} ${said}`)
    return answer.headers['content-type'] === 'application/json' ? JSON.parse(said) : said
  }

  /** Runs it in `directory`. Rejects with what it printed if it fails. */
  execute(namespace: string, program: string, ...args: string[]): Promise<void> {
    const options = { cwd: this.directory, env: { ...this.#env, HELM_NAMESPACE: namespace } }
    return new Promise((resolve, reject) => {
      this.#children.push(execFile(program, args, options, (error) => (error ? reject(error) : resolve())))
    })
  }

  async addMachine(name: string, taints: object[] = []): Promise<void> {
    await this.call('POST', '/api/v1/nodes', {
      metadata: { name, labels: { 'kubernetes.io/hostname': name } },
      status: { capacity: { cpu: '16', memory: '64Gi', pods: '110' } },
    })
    // This also removes the taint `not-ready`, which every new machine gets.
    await this.call('PATCH', `/api/v1/nodes/${name}`, { spec: { taints } })
  }

  /** A default storage class that binds a claim when its first pod is scheduled, as those of the clouds do. */
  async addVolumes(count: number): Promise<void> {
    await this.call('POST', '/apis/storage.k8s.io/v1/storageclasses', {
      metadata: { name: 'late', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
      provisioner: 'kubernetes.io/no-provisioner',
      volumeBindingMode: 'WaitForFirstConsumer',
    })
    for (let number = 0; number < count; number++)
      await this.call('POST', '/api/v1/persistentvolumes', {
        metadata: { name: `volume-${number}` },
        spec: {
          storageClassName: 'late',
          capacity: { storage: '50Gi' },
          accessModes: ['ReadWriteOnce'],
          hostPath: { path: join(this.directory, `volume-${number}`) },
        },
      })
  }

  /** A namespace that admits only pods of the strictest security standard. */
  async addNamespace(name: string): Promise<void> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
    await this.call('POST', '/api/v1/namespaces', { metadata: { name, labels } })
    const account = `/api/v1/namespaces/${name}/serviceaccounts/default`
    await this.#untilAnswers('the controller manager', () => this.call('GET', account))
  }

  /** Until `work` ends, scheduled pods become ready, those of jobs succeed, and deleted ones go. */
  async playKubelet(work: Promise<void>): Promise<void> {
    const ended = work.then(
      () => true,
      () => true,
    )
    while (!(await Promise.race([ended, pause(300, false)])))
      for (const pod of (await this.call('GET', '/api/v1/pods')).items) await this.#advance(pod)
    await work
  }

  async #advance({ metadata, spec, status }: Manifest): Promise<void> {
    const path = `/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}`
    // The pod may have been removed or replaced since it was listed.
    const outdated = [404, 409]
    const { resourceVersion } = metadata
    if (metadata.deletionTimestamp !== undefined) {
      await this.call('DELETE', path, { gracePeriodSeconds: 0, preconditions: { resourceVersion } }, outdated)
    } else if (spec.nodeName !== undefined && status.phase === 'Pending') {
      const next =
        spec.restartPolicy === 'Never'
          ? { phase: 'Succeeded' }
          : { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] }
      await this.call('PATCH', `${path}/status`, { metadata: { resourceVersion }, status: next }, outdated)
    }
  }

  #writeCredentials(): void {
    const write = (name: string, content: string | Buffer) =>
      writeFileSync(join(this.directory, name), content, { mode: 0o600 })
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    write('accounts.key', privateKey.export({ type: 'sec1', format: 'pem' }))
    write('tokens.csv', `${this.#token},admin,1,system:masters\n`)
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [
        { name: 'test', cluster: { server: this.#url, 'certificate-authority': this.#certificate } },
      ],
      users: [{ name: 'test', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    }
    write('config', JSON.stringify(config))
  }

  #run(program: string, args: string[]): void {
    const child = spawn(program, args, {
      cwd: this.directory,
      env: this.#env,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    let said = ''
    child.stderr.on('data', (chunk) => {
      said = (said + chunk).slice(-4000)
    })
    child.once('close', () => {
      this.#failure ??= new Error(`${program} has exited:\n${said}`)
    })
    this.#children.push(child)
  }

  #untilAnswers(who: string, ask: () => Promise<unknown>): Promise<void> {
    const answers = () =>
      ask().then(
        () => true,
        () => (this.#failure === undefined ? false : Promise.reject(this.#failure)),
      )
    return until(`${who} answers`, answers, WAIT_MS)
  }

  #kill(): void {
    for (const child of this.#children) child.kill('SIGKILL')
  }
}
