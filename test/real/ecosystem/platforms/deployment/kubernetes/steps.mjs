/** Follows the manual's steps for Kubernetes beside an application, from the installation to the loss of all volumes. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { ROOT, say } from '../../../../../../native/prepare/run.mjs'
import { debianPackages, WORK } from '../../tools.mjs'
import { debian } from '../debian.mjs'
import { eventually, inLab, shell } from '../lab.mjs'
import { blocksOf } from '../pages.mjs'
import { addVolumes, kubernetesPrograms, startCluster } from './cluster.mjs'
import { writeImages } from './images.mjs'
import { hierarchies } from './machine.mjs'

const FOLDER = path.join(WORK, 'pods')
const CHART = 'examples/deployment/helm'
const ALL_READY = 'sleep 3; kubectl rollout status statefulset/rotunda --timeout 10m'
const PODS = ['rotunda-0', 'rotunda-1', 'rotunda-2']
const ZONES = ['zone-a', 'zone-b', 'zone-c']

const NEW_KEY = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365'
const MAKE_CA = `${NEW_KEY} -subj /CN=ca -keyout ca.key -out ca.crt\n`

/** Writes a certificate with the names that the manual asks for. */
function certificateScript(serial) {
  const names = ['localhost', 'rotunda-clients', ...[...PODS, 'rotunda-3'].map((pod) => `${pod}.rotunda`)]
  return `${NEW_KEY} -subj /CN=rotunda -CA ca.crt -CAkey ca.key -set_serial ${serial} -keyout tls.key -out tls.crt \\
    -addext basicConstraints=CA:FALSE -addext subjectAltName=${names.map((name) => `DNS:${name}`)}`
}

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
  await debianPackages('curl', 'openssl')
  const programs = await kubernetesPrograms()
  return { check: (tarball) => inLab((lab) => check(lab, base, programs, tarball)) }
}

/** The manual's blocks of commands, by what they do. */
function readManual() {
  const named = (page, heading, ...names) =>
    blocksOf(`operate/kubernetes${page}.md`, heading, names.length).map((block, at) => [names[at], block])
  return Object.fromEntries([
    ...named('', 'Install', 'makeCa', 'install'),
    ...named('', 'Shell functions', 'functions', 'firstToken'),
    ...named('', 'Connect clients', 'connect'),
    ...named('', 'A certificate of your own', 'ownCertificate'),
    ...named('', 'Metrics', 'metrics'),
    ...named('-changes', 'Upgrade or restart', 'upgrade', 'restart'),
    ...named('-changes', 'Add and remove pods', 'grow', 'shrink'),
    ...named('-changes', 'Enlarge the volumes', 'enlargeClaims', 'enlargeTemplate'),
    ...named('-backups', 'Backups in a CronJob', 'enableBackups', 'backup'),
    ...named('-backups', 'Restore in a Job', 'restore'),
    ...named('-backups', 'After the loss of the whole cluster', 'uninstall', 'reinstall'),
  ])
}

async function check(lab, base, programs, tarball) {
  const manual = readManual()
  const { makeCa, install, functions, firstToken, connect, ownCertificate, upgrade } = manual
  const images = [install, upgrade].map((block) => /image=(\S+)/.exec(block)[1])

  say(`kubernetes: starting a cluster, which logs to ${path.relative(ROOT, FOLDER)}`)
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER, { recursive: true })
  lab.atEnd(() => shell('rm -rf images.tar default.etcd var/lib', { cwd: FOLDER }))
  await writeImages(`${FOLDER}/images.tar`, base, tarball, images)
  const cluster = await startCluster(lab, FOLDER, programs, 'images.tar')
  const { run } = cluster
  const defined = [functions]
  // The shell would go on after a command that fails before `&&`.
  const paste = (...some) => run([...defined, ...some.map((one) => one.replace(/ &&\s/g, '\n'))].join('\n'))
  cpSync(path.join(ROOT, CHART), path.join(FOLDER, CHART), { recursive: true })
  // So that four nodes and a job fit on two cores.
  await run(`sed -i 's/cpu: 500m/cpu: 300m/' ${CHART}/values.yaml`)

  say('kubernetes: an installation in three zones')
  await Promise.all([
    paste(makeCa, install.replace('--wait', '--wait --timeout 15m --set zones=true')),
    playZones(cluster),
  ])
  await addVolumes(cluster, 7)
  const zonesIn = (status) => [...new Set(status.match(/zone-[abc]/g))].sort()
  assert.deepEqual(zonesIn(await paste(firstToken)), ZONES)
  assert.doesNotMatch(await run('kubectl logs rotunda-0'), /chmod/)

  await paste(connect)
  await run(`kubectl exec rotunda-1 -- rotunda put shop-carts alice milk --url "$(cat shop.url)"`)

  say("kubernetes: a certificate of the operator's own")
  await run(MAKE_CA + certificateScript(1))
  await paste(ownCertificate)
  defined.push(ownCertificate.trim().split('\n').at(-1))
  // The machine is in the last zone by now.
  assert.deepEqual(zonesIn(await paste('rotunda status')), ZONES)

  await operate(cluster, manual, paste, await startApplication(cluster, images[0]))
}

async function operate(cluster, manual, paste, order) {
  const { run } = cluster
  const step = async (title, work) => {
    say(`kubernetes: ${title}`)
    await work()
    const { calls, ...wrong } = await order('report')
    assert.deepEqual(wrong, { lost: [], failures: [] })
    say(`  ${calls} calls so far: none failed, and no write is lost`)
  }

  await step('all disks fill up, all pods restart at once, and the volumes are enlarged', async () => {
    for (const pod of PODS) {
      await fillVolume(run, pod)
      await eventually(() => run(`kubectl logs ${pod} | grep storage-full`))
      // The application's writes leave hints for it.
      await run('sleep 5')
    }
    await order('stop')
    const uids = () =>
      run("kubectl get pods --selector app=rotunda --output 'jsonpath={.items[*].metadata.uid}'")
    const deleted = new RegExp((await uids()).trim().replaceAll(' ', '|'))
    // kubectl's own wait can miss a deletion if a pod of that name is made at once, and then never ends.
    await paste('kubectl delete pods --selector app=rotunda --wait=false')
    await eventually(async () => assert.doesNotMatch(await uids(), deleted))
    await paste(ALL_READY)
    assert.match(await askSettled(run, 'rotunda-0'), /waits for writes that it has missed/)
    const before = await uids()
    await paste(manual.enlargeClaims)
    // As the storage driver would.
    for (const pod of PODS) {
      const size = await claimOf(run, pod, 'resources.requests.storage')
      assert.equal(size, '50Gi')
      await run(`mount -o remount,size=50g ${await volumeOf(run, pod)}`)
    }
    await paste(manual.enlargeTemplate, ALL_READY, 'rotunda ok-to-stop rotunda-1 --wait')
    assert.equal(await uids(), before)
    // Writes have failed on the full disks.
    assert.deepEqual((await order('report')).lost, [])
    await order('start')
  })
  await step('an upgrade', () => paste(manual.upgrade))
  await step('a second rollout at once, after which pods stop sooner', () =>
    paste('upgrade --set drainSeconds=5'),
  )
  await step('the certificate is renewed', () => renewCertificate(run))
  await step('all pods are evicted, as fast as the budget allows', async () => {
    for (const pod of PODS) await eventually(() => evict(run, pod))
    await run(ALL_READY)
  })
  await step('one pod restarts', () => paste(manual.restart))
  await step('a drain waits beside a full disk', () => drainBesideFullDisk(run))
  await step('a fourth node outlasts a timeout of Helm and the next upgrade, and goes', async () => {
    await assert.rejects(paste(`${manual.grow.trim()} --timeout 2s`), /UPGRADE FAILED/)
    await cluster.create(POD_MONITOR)
    await paste(
      manual.metrics,
      'kubectl get podmonitor rotunda; kubectl wait pod/rotunda-3 --for condition=Ready',
    )
    await paste(manual.shrink)
  })
  await step('a backup', async () => {
    await paste(manual.enableBackups)
    await order('stop')
    await paste(manual.backup)
  })
  await step('all volumes of the nodes are lost, and a new cluster is restored', async () => {
    await paste(manual.uninstall, manual.reinstall)
    // The service has a new address, and the cluster's DNS keeps the old one for 30 s.
    assert.notDeepEqual((await eventually(() => order('report'))).lost, [])
    await paste(manual.restore, manual.backup)
  })
}

/** There is one machine. It changes its zone before each volume, and so before each pod, that it gets. */
async function playZones(cluster) {
  const { run } = cluster
  for (const [at, zone] of ZONES.entries()) {
    await run(`kubectl label node machine --overwrite topology.kubernetes.io/zone=${zone}`)
    await addVolumes(cluster, 1)
    // The scheduler may miss a new volume, and then tries again after five minutes or a change of the machine's labels.
    await eventually(() =>
      run(`kubectl label node machine --overwrite time=$(date +%s)
        test $(kubectl get pods --field-selector spec.nodeName=machine --output name | wc -l) -gt ${at}`),
    )
  }
}

async function renewCertificate(run) {
  await run(`${certificateScript(2)}
    kubectl create secret generic rotunda-tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt \\
      --dry-run=client --output yaml | kubectl replace --filename -`)
  for (const pod of PODS)
    await eventually(() =>
      run(`openssl s_client -connect $(kubectl get pod ${pod} --output jsonpath={.status.podIP}):7400 < /dev/null |
        openssl x509 -noout -serial | grep serial=02`),
    )
}

function askSettled(run, pod) {
  return run(`curl -sS --cacert ca.crt -H "Authorization: Bearer $(cat admin.token)" \\
    --resolve ${pod}.rotunda:7400:$(kubectl get pod ${pod} --output jsonpath={.status.podIP}) \\
    https://${pod}.rotunda:7400/health/settled`)
}

const claimOf = (run, pod, field) => run(`kubectl get pvc data-${pod} --output jsonpath={.spec.${field}}`)
const volumeOf = async (run, pod) => `/run/${await claimOf(run, pod, 'volumeName')}`

/** Leaves less than a node's floor of free space. */
async function fillVolume(run, pod) {
  const volume = await volumeOf(run, pod)
  await run(`mount -o remount,size=$(($(df --output=used -m ${volume} | tail -1) + 100))m ${volume}`)
}

/** Rejects if the disruption budget forbids it. A drain does this for each pod, but would also close our only machine. */
function evict(run, name, query = '') {
  const eviction = JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } })
  return run(
    `echo '${eviction}' | kubectl create --raw '/api/v1/namespaces/default/pods/${name}/eviction${query}' -f -`,
  )
}

async function drainBesideFullDisk(run) {
  await fillVolume(run, 'rotunda-2')
  await run(`kubectl wait pod/rotunda-2 --for condition=Ready=false --timeout 2m
    kubectl wait pdb/rotunda --for jsonpath={.status.currentHealthy}=2`)
  await assert.rejects(evict(run, 'rotunda-1'), /disruption budget/)
  await evict(run, 'rotunda-2', '?dryRun=All')
  await eventually(() => run('kubectl logs rotunda-2 | grep out-of-service'))
  await run(`mount -o remount,size=20g ${await volumeOf(run, 'rotunda-2')}; ${ALL_READY}`)
}

/** Returns a function that gives it an order. */
async function startApplication({ run, create }, image) {
  const source = readFileSync(new URL('./application.mjs', import.meta.url), 'utf8')
  const container = {
    name: 'application',
    image,
    command: ['node', '--input-type=module', '--eval', source],
    env: [{ name: 'NODE_EXTRA_CA_CERTS', value: '/tls/ca.crt' }],
    volumeMounts: [{ name: 'tls', mountPath: '/tls' }],
    resources: { requests: { cpu: '200m' } },
    readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 2 },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
  }
  const securityContext = { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } }
  const volumes = [{ name: 'tls', secret: { secretName: 'rotunda-tls' } }]
  const spec = { restartPolicy: 'Never', securityContext, containers: [container], volumes }
  await create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'application' }, spec })
  await run('kubectl wait pod/application --for condition=Ready --timeout 2m')
  const address = await run('kubectl get pod application --output jsonpath={.status.podIP}')
  const order = async (name) =>
    JSON.parse(await run(`curl -sS --fail-with-body -H "Token: $(cat admin.token)" ${address}:8000/${name}`))
  await order('start')
  return order
}
