/** Follows the manual's steps for Kubernetes beside an application, from the installation to the loss of all volumes. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { ROOT, say } from '../../../../../../native/prepare/run.mjs'
import { debianPackages, WORK } from '../../tools.mjs'
import { debian } from '../debian.mjs'
import { eventually, inLab, shell } from '../lab.mjs'
import { blocksOf } from '../pages.mjs'
import { kubernetesPrograms, startCluster } from './cluster.mjs'
import { writeImages } from './images.mjs'
import { hierarchies } from './machine.mjs'

const FOLDER = path.join(WORK, 'pods')
const CHART = 'examples/deployment/helm'
const ALL_READY = 'sleep 3; kubectl rollout status statefulset/rotunda --timeout 5m'

/** The Prometheus Operator would define it. */
const POD_MONITOR = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'podmonitors.monitoring.coreos.com' },
  spec: {
    group: 'monitoring.coreos.com',
    scope: 'Namespaced',
    names: { kind: 'PodMonitor', plural: 'podmonitors' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
}

export async function kubernetes() {
  hierarchies()
  const base = await debian()
  await debianPackages('curl')
  const programs = await kubernetesPrograms()
  return { check: (tarball) => inLab((lab) => check(lab, base, programs, tarball)) }
}

async function check(lab, base, programs, tarball) {
  const [install, command] = blocksOf('operate/kubernetes.md', 'Kubernetes', 2)
  const [upgrade, restart] = blocksOf('operate/kubernetes.md', 'Upgrade or restart', 2)
  const [grow, shrink] = blocksOf('operate/kubernetes.md', 'Add and remove pods', 2)
  const [enableBackups, backup] = blocksOf('operate/kubernetes.md', 'Backups in a CronJob', 2)
  const [restore] = blocksOf('operate/kubernetes.md', 'Restore in a Job', 1)
  const [metrics] = blocksOf('operate/kubernetes.md', 'Metrics', 1)
  const images = [install, upgrade].map((block) => /image=(\S+)/.exec(block)[1])

  say(`kubernetes: starting a cluster, which logs to ${path.relative(ROOT, FOLDER)}`)
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER, { recursive: true })
  lab.atEnd(() => shell('rm -rf images.tar default.etcd var/lib', { cwd: FOLDER }))
  await writeImages(`${FOLDER}/images.tar`, base, tarball, images)
  const cluster = await startCluster(lab, FOLDER, programs, 'images.tar')
  const { run } = cluster
  const paste = (...blocks) => run([command.split('\n')[0], ...blocks].join('\n'))
  cpSync(path.join(ROOT, CHART), path.join(FOLDER, CHART), { recursive: true })
  // So that four nodes and a job fit on two cores.
  await run(`sed -i 's/cpu: 500m/cpu: 300m/' ${CHART}/values.yaml`)

  await paste(install, command)
  assert.doesNotMatch(await run('kubectl logs rotunda-0'), /chmod/)
  const order = await startApplication(cluster, images[0])
  const step = async (title, work) => {
    say(`kubernetes: ${title}`)
    await work()
    const { calls, ...wrong } = await order('report')
    assert.deepEqual(wrong, { lost: [], failures: [] })
    say(`  ${calls} calls so far: none failed, and no write is lost`)
  }

  await step('an upgrade', () => paste(upgrade))
  await step('a second rollout at once, after which pods stop sooner', () =>
    run(`helm upgrade rotunda ${CHART} --reuse-values --wait --set drainSeconds=5`),
  )
  await step('all pods are evicted, as fast as the budget allows', async () => {
    for (const pod of ['rotunda-0', 'rotunda-1', 'rotunda-2']) await eventually(() => evict(run, pod))
    await run(ALL_READY)
  })
  await step('one pod restarts', async () => {
    // The shell goes on if `ok-to-stop` refuses, since it stands before `&&`.
    const uid = "$(kubectl get pod rotunda-1 --output 'jsonpath={.metadata.uid}')"
    await paste(`before=${uid}`, restart, `test "$before" != "${uid}"`)
  })
  await step('a drain waits beside a full disk', () => drainBesideFullDisk(run))
  await step('a fourth node comes and goes', () => paste(grow, shrink))
  await step('metrics and a backup', async () => {
    await cluster.create(POD_MONITOR)
    await paste(metrics, 'kubectl get podmonitor rotunda')
    await order('stop')
    await paste(enableBackups, backup)
  })
  await step('all pods restart at once', () => paste('kubectl delete pods --selector app=rotunda', ALL_READY))
  await step('all volumes of the nodes are lost, and a new cluster is restored', async () => {
    await run(`helm uninstall rotunda --wait; kubectl delete pvc --selector app=rotunda
      kubectl delete secret rotunda rotunda-backup`)
    await paste(install, enableBackups)
    assert.notDeepEqual((await order('report')).lost, [])
    await paste(restore, backup)
  })
}

/** Rejects if the disruption budget forbids it. A drain does this for each pod, but would also close our only machine. */
function evict(run, name, query = '') {
  const eviction = JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } })
  return run(
    `echo '${eviction}' | kubectl create --raw '/api/v1/namespaces/default/pods/${name}/eviction${query}' -f -`,
  )
}

async function drainBesideFullDisk(run) {
  const volume = `/run/${await run('kubectl get pvc data-rotunda-2 --output jsonpath={.spec.volumeName}')}`
  await run(`mount -o remount,size=$(($(df --output=used -m ${volume} | tail -1) + 50))m ${volume}
    kubectl wait pod/rotunda-2 --for condition=Ready=false --timeout 2m
    kubectl wait pdb/rotunda --for jsonpath={.status.currentHealthy}=2`)
  await assert.rejects(evict(run, 'rotunda-1'), /disruption budget/)
  await evict(run, 'rotunda-2', '?dryRun=All')
  await eventually(() => run('kubectl logs rotunda-2 | grep out-of-service'))
  await run(`mount -o remount,size=20g ${volume}; ${ALL_READY}`)
}

/** Returns a function that gives it an order. */
async function startApplication({ run, create }, image) {
  const source = readFileSync(new URL('./application.mjs', import.meta.url), 'utf8')
  const container = {
    name: 'application',
    image,
    command: ['node', '--input-type=module', '--eval', source],
    resources: { requests: { cpu: '200m' } },
    readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 2 },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
  }
  const securityContext = { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } }
  const spec = { restartPolicy: 'Never', securityContext, containers: [container] }
  await create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'application' }, spec })
  await run('kubectl wait pod/application --for condition=Ready --timeout 2m')
  const address = await run('kubectl get pod application --output jsonpath={.status.podIP}')
  const order = async (name) =>
    JSON.parse(await run(`curl -sS --fail-with-body -H "Token: $(cat admin.token)" ${address}:8000/${name}`))
  await order('start')
  return order
}
