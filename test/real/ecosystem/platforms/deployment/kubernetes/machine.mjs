/**
 * A machine for a kubelet, made of namespaces and control groups. It has no route out, and cannot change the host's
 * kernel settings. Its processes, mounts and links end with its first process, and that ends with this one.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { NotRun, output, quoted } from '../../tools.mjs'
import { eventually } from '../lab.mjs'

const CGROUPS = '/sys/fs/cgroup'
const NAMESPACES = ['--mount', '--pid', '--net', '--ipc', '--uts', '--cgroup']
/** A kubelet does not start unless it can write these. It gets copies. */
const KERNEL_SETTINGS = [
  'kernel/keys/root_maxbytes',
  'kernel/keys/root_maxkeys',
  'kernel/panic',
  'kernel/panic_on_oops',
  'vm/overcommit_memory',
  'vm/panic_on_oom',
]

/** The hierarchies of cgroup v1. The machine's groups lie below those of this process, whose limits so apply to it. */
export function hierarchies() {
  if (!existsSync(`${CGROUPS}/memory`)) throw new NotRun('it needs cgroup v1')
  const lines = readFileSync('/proc/self/cgroup', 'utf8').matchAll(/^\d+:(name=)?([^:]+):(.*)$/gm)
  return [...lines].map(([, named, name, own]) => ({
    mountPoint: `${CGROUPS}/${name}`,
    options: named ? `none,name=${name}` : name,
    group: path.join(CGROUPS, name, own, `rotunda-${process.pid}`),
  }))
}

function makeGroup(group) {
  mkdirSync(group)
  // A new cpuset is empty, and takes no process.
  for (const file of ['cpuset.cpus', 'cpuset.mems'].filter((one) => existsSync(path.join(group, one))))
    writeFileSync(path.join(group, file), readFileSync(path.join(group, '..', file)))
}

function bootScript(all) {
  return [
    'hostname machine',
    'ip link set lo up',
    'mount --types sysfs --read-only none /sys',
    ...['/run', CGROUPS].map((folder) => `mount --types tmpfs none ${folder}`),
    ...all.map(({ mountPoint, options }) => `mount --mkdir --types cgroup -o ${options} none ${mountPoint}`),
    ...['var/lib', 'var/log'].map((folder) => `mkdir -p ${folder}; mount --bind ${folder} /${folder}`),
    ...['/proc/sys', '/proc/sys/net'].map((folder) => `mount --bind ${folder} ${folder}`),
    'mount -o bind,remount,ro /proc/sys',
    ...KERNEL_SETTINGS.map(
      (name, at) =>
        `cat /proc/sys/${name} > /run/setting${at}; mount --bind /run/setting${at} /proc/sys/${name}`,
    ),
    // Pods must see the kubelet's mounts. The host does not, since unshare has made all mounts private.
    'mount --make-rshared /',
    'echo booted',
    // The shell stays, to reap orphans.
    'cat; exit',
  ].join('\n')
}

/** Returns a function that runs a shell script on the machine, in `folder`, and returns its output. */
export async function bootMachine(lab, folder, searchPath) {
  const all = hierarchies()
  for (const { group } of all) {
    makeGroup(group)
    lab.atEnd(() => eventually(() => output('find', [group, '-type', 'd', '-delete'])))
    makeGroup(`${group}/daemons`)
    // On a busy host, the whole machine would otherwise get the time of one process.
    if (existsSync(`${group}/cpu.shares`)) writeFileSync(`${group}/cpu.shares`, `${4 * 1024}`)
  }
  const inGroups = (below, ...command) => {
    const moves = all.map(({ group }) => `echo $$ > ${quoted(path.join(group, below, 'cgroup.procs'))}`)
    return ['-ec', `${moves.join('; ')}; exec "$@"`, 'sh', ...command]
  }
  // Without the user's variables and home, no program finds another cluster.
  const options = { cwd: folder, env: { PATH: searchPath, HOME: folder, KUBECONFIG: `${folder}/kubeconfig` } }
  const unshare = ['unshare', ...NAMESPACES, '--kill-child', '--mount-proc', 'sh', '-ec', bootScript(all)]
  const parent = spawn('sh', inGroups('.', ...unshare), { ...options, stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(parent, 'close').then(() => undefined)
  lab.atEnd(() => {
    parent.stdin.destroy()
    return ended
  })
  if (!(await Promise.race([once(parent.stdout, 'data'), ended])))
    throw new NotRun('this host does not allow the namespaces of a kubelet')
  const first = await output('pgrep', ['--parent', `${parent.pid}`])
  const enter = ['nsenter', '--target', first, ...NAMESPACES, '--wd', 'sh', '-ec']
  return (script) =>
    output('sh', inGroups('daemons', ...enter, script), options).catch(({ message }) => {
      throw new Error(message.slice(message.indexOf(script)))
    })
}
