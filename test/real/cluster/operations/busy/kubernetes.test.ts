/** Installs and upgrades the chart with the real helm on a real control plane. chart.test.ts runs the pods' commands. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import {
  ControlPlane,
  type Manifest,
  missingProgram,
  WAIT_MS,
} from '../../../../support/processes/control-plane.js'
import { isInHistory, MIXED, notRun, type Release, ROOT } from '../../../releases/table.js'

const CHART = 'examples/deployment/helm'
const WAIT = ['--wait', `--timeout=${WAIT_MS}ms`]
const missing = missingProgram()
let plane: ControlPlane

function onKubernetes(title: string, run: (t: ExecutionContext) => Promise<void>, release?: Release): void {
  const lacking = release === undefined || isInHistory(release) ? undefined : notRun(release)
  const why = missing === undefined ? lacking : `not run: ${missing} is not installed`
  const declare = why === undefined ? test.serial : test.skip
  declare(why === undefined ? title : `${title} (${why})`, (t) => {
    t.timeout(3 * WAIT_MS)
    return run(t)
  })
}

if (missing === undefined) {
  test.before(async (t) => {
    t.timeout(3 * WAIT_MS)
    plane = new ControlPlane()
    await plane.start()
    await plane.addMachine('control', [
      { key: 'node-role.kubernetes.io/control-plane', effect: 'NoSchedule' },
    ])
    for (const name of ['worker-1', 'worker-2']) await plane.addMachine(name)
    await plane.addVolumes(30)
  })
  test.after.always(() => plane.stop())
}

/** Makes a namespace, and returns ways to run helm in it and to see its objects. */
async function namespace(name: string) {
  await plane.addNamespace(name)
  return {
    helm: (...args: string[]) => plane.playKubelet(plane.execute(name, 'helm', ...args)),
    documentedUpgrade: (...args: string[]) =>
      plane.playKubelet(plane.execute(name, 'sh', '-c', upgradeScript(), 'sh', ...args)),
    installed: async () => {
      const { spec } = await plane.call('GET', `/apis/apps/v1/namespaces/${name}/statefulsets/rotunda`)
      return [spec.replicas, spec.template.spec.containers[0].image]
    },
    hasTls: async () => {
      const { spec } = await plane.call('GET', `/apis/apps/v1/namespaces/${name}/statefulsets/rotunda`)
      return spec.template.spec.containers[0].args.includes('--tls=auto')
    },
    list: async (kind: string, api = 'api/v1'): Promise<Manifest[]> =>
      (await plane.call('GET', `/${api}/namespaces/${name}/${kind}`)).items,
  }
}

function releasedChart({ ref }: Release): string {
  const folder = join(plane.directory, ref)
  const git = { cwd: ROOT, env: { ...process.env, GIT_INDEX_FILE: `${folder}.index` } }
  execFileSync('git', ['read-tree', `--prefix=${CHART}/`, `${ref}:${CHART}`], git)
  execFileSync('git', ['checkout-index', '--all', `--prefix=${folder}/`], git)
  return join(folder, CHART)
}

/** Calls the manual's function `upgrade` with the script's arguments. */
function upgradeScript(): string {
  const page = readFileSync(join(ROOT, 'docs/operate/kubernetes.md'), 'utf8')
  return `${/^upgrade\(\) \{.*?^\}/ms.exec(page)![0].replace(CHART, `'${join(ROOT, CHART)}'`)}; upgrade "$@"`
}

onKubernetes(
  'helm --wait ends on two workers beside a tainted control plane, before any backup',
  async (t) => {
    const { helm, documentedUpgrade, hasTls, list } = await namespace('new')
    const values = 'backup.enabled=true,backup.schedule=0 0 1 1 *,zones=true'
    await helm('install', 'rotunda', join(ROOT, CHART), '--set', values, ...WAIT)
    const nodes = (await list('pods')).filter(({ metadata }) => metadata.labels.app === 'rotunda')
    t.is(nodes.length, 3)
    t.deepEqual([...new Set(nodes.map(({ spec }) => spec.nodeName))].sort(), ['worker-1', 'worker-2'])
    t.deepEqual(
      (await list('persistentvolumeclaims')).map(({ status }) => status.phase),
      Array(4).fill('Bound'),
    )

    // The API server would refuse a new image in the job that exists.
    await documentedUpgrade('--set', 'image=rotunda:new')
    t.true(await hasTls(), 'a new release has TLS, and keeps it')
    const jobs = await list('jobs', 'apis/batch/v1')
    t.true(jobs.some(({ spec }) => spec.template.spec.containers[0].image === 'rotunda:new'))
  },
)

onKubernetes('pods that Helm has not recorded are removed only by an upgrade that permits it', async (t) => {
  const { helm, documentedUpgrade, installed } = await namespace('timed-out')
  const reusing = ['upgrade', 'rotunda', join(ROOT, CHART), '--reset-then-reuse-values', '--set']
  const replicas = async () => (await installed())[0]
  // Without a kubelet no pod gets ready, as during a long join.
  const timeOut = (values: string) =>
    t.throwsAsync(
      plane.execute('timed-out', 'helm', ...reusing, values, '--wait', '--timeout=1s', '--history-max=2'),
      {
        message: /UPGRADE FAILED/,
      },
    )
  const refusal = { message: /from 5 to 3, .*--set replicas=5\./ }
  const permit = async (refused: Promise<unknown>) =>
    /shrinkInRevision=\d+/.exec((await t.throwsAsync(refused, refusal))!.message)![0]
  await helm('install', 'rotunda', join(ROOT, CHART))

  await timeOut('replicas=5')
  // Helm prunes the revision that added the pods.
  await timeOut('replicas=5')
  const shrink = await permit(helm(...reusing, 'drainSeconds=1'))
  t.is(await replicas(), 5)
  await helm(...reusing, `replicas=3,${shrink}`)
  t.is(await replicas(), 3)

  // Neither the old permit nor the lack of other changes lets the pods go.
  await timeOut('replicas=5')
  await t.throwsAsync(helm(...reusing.slice(0, -1)), refusal)
  await documentedUpgrade('--set', 'drainSeconds=2', '--wait=false')
  t.is(await replicas(), 5)

  // Helm knows these five, so neither a later failure nor another change stands in the way.
  await timeOut('drainSeconds=3')
  await helm(...reusing, 'replicas=3')
  t.is(await replicas(), 3)

  await plane.call('PATCH', '/apis/apps/v1/namespaces/timed-out/statefulsets/rotunda/scale', {
    spec: { replicas: 5 },
  })
  await documentedUpgrade('--set', await permit(helm(...reusing, 'drainSeconds=4')), '--wait=false')
  t.is(await replicas(), 3)
})

for (const release of MIXED)
  onKubernetes(
    `upgrades from the chart of ${release.version} keep four replicas, and turn on no TLS unasked`,
    async (t) => {
      const { helm, documentedUpgrade, installed, hasTls } = await namespace(
        `from-${release.ref.replaceAll('.', '-')}`,
      )
      const upgrade = (...args: string[]) => helm('upgrade', 'rotunda', join(ROOT, CHART), ...args)
      await helm(
        'install',
        'rotunda',
        releasedChart(release),
        '--set',
        'image=rotunda:old,replicas=4,tls=false',
      )

      await t.throwsAsync(upgrade('--set', 'image=rotunda:new,tls=false'), {
        message: /from 4 to 3\..*--set replicas=4\./,
      })
      t.deepEqual(await installed(), [4, 'rotunda:old'])

      await upgrade('--reuse-values', '--set', 'image=rotunda:reused')
      t.deepEqual(await installed(), [4, 'rotunda:reused'])

      await documentedUpgrade('--set', 'image=rotunda:new,backup.enabled=true', '--wait=false')
      t.deepEqual(await installed(), [4, 'rotunda:new'])
      await upgrade('--reuse-values', '--set', 'replicas=3')
      t.deepEqual(await installed(), [3, 'rotunda:new'])

      // This upgrade forgets all values, and so the choice.
      await t.throwsAsync(upgrade('--set', 'image=rotunda:new'), {
        message: /cut off the clients .* --set tls=false/,
      })
      t.false(await hasTls())
      await documentedUpgrade('--set', 'tls=true', '--wait=false')
      t.true(await hasTls())
    },
    release,
  )
