/**
 * Machines on the network 10.0.0.0/24, which has no way out. Each has its own addresses, host name, processes and
 * files, so the manual's commands run on it unchanged. Its files are those of this machine, below a layer in memory
 * that takes all writes. The namespaces have no names, and end with the process that made them, however it exits.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmdirSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { ROOT } from '../releases/table.js'

/** A node starts a process for each core of its machine. */
export const CORES = 2
export const NEEDS =
  'root, two cores, namespaces, overlayfs, ip, curl, OpenSSL 3, and a checkout that all may read'

const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
const SYSTEMCTL = fileURLToPath(new URL('systemctl.js', import.meta.url))
/** Ends a command that hangs. */
const COMMAND_LIMIT_MS = 10 * 60_000

/** Prints the shell's process id as seen from outside, and stays until its input closes. As process 1, it reaps orphans. */
const STAY = 'echo $outer_pid; cat >/dev/null; exit'
const OUTER_PID = 'read -r outer_pid _ </proc/self/stat; export outer_pid'

/** Its arguments are an empty folder, the host name, and the folders that may be on other file systems. */
const BOOT = `${OUTER_PID}
  mount -t tmpfs disk "$1"; cd "$1"; hostname "$2"; shift 2
  mkdir upper work root
  mount -t overlay root -o lowerdir=/,upperdir=upper,workdir=work root
  mount -t proc proc root/proc; mount --rbind /dev root/dev; mount -t tmpfs run root/run
  for folder; do
    mkdir -p "root$folder"
    above=$folder; while [ "$above" != / ]; do above=$(dirname "$above"); chmod a+x "root$above"; done
  done
  for folder; do mount --bind -o ro "$folder" "root$folder"; done
  mkdir -p root/setup
  exec chroot root bash --norc -c '${STAY}'`

export function canMakeMachines(): boolean {
  const probe = `ip link add br0 type bridge; ip link add v1 type veth peer name v2; curl --version
    openssl version | grep -v '^OpenSSL 1'; grep -w overlay /proc/filesystems || modprobe overlay`
  return (
    process.getuid?.() === 0 &&
    availableParallelism() >= CORES &&
    // The nodes run as a user of their own.
    (statSync(ROOT).mode & 0o005) === 0o005 &&
    spawnSync('unshare', ['--net', '--mount', '--pid', '--fork', 'sh', '-ec', probe]).status === 0
  )
}

export interface Result {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

async function finished(program: string, args: readonly string[]): Promise<Result> {
  const child = spawn(program, args, { env: { PATH, HOME: '/root' }, timeout: COMMAND_LIMIT_MS })
  let [stdout, stderr] = ['', '']
  child.stdin.end()
  child.stdout.setEncoding('utf8').on('data', (text) => (stdout += text))
  child.stderr.setEncoding('utf8').on('data', (text) => (stderr += text))
  const closed = once(child, 'close')
  const [code] = await once(child, 'exit')
  // A script that fails may leave a process behind, which keeps its output open.
  await (code === 0 ? closed : Promise.race([closed, sleep(1_000)]))
  return { code, stdout: stdout.trim(), stderr: stderr.trim() }
}

function outputOf(what: string, { code, stdout, stderr }: Result): string {
  if (code !== 0) throw new Error(`exit code ${code} ${what}\n${stdout}\n${stderr}`)
  return stdout
}

/** A process that keeps namespaces alive. */
interface Holder {
  readonly pid: number
  end(): Promise<void>
}

async function hold(args: readonly string[]): Promise<Holder> {
  const child = spawn('unshare', args, { env: { PATH }, stdio: ['pipe', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  const [first] = await Promise.race([once(child.stdout, 'data'), exited])
  if (!Buffer.isBuffer(first)) throw new Error(`unshare exited with ${first}`)
  return {
    pid: Number(first.toString()),
    async end() {
      child.stdin.end()
      await exited
    },
  }
}

export class Network {
  readonly machines: Machine[] = []
  readonly #hub: Holder
  readonly #mountPoint = mkdtempSync(join(tmpdir(), 'rotunda-machine-'))
  #links = 0

  private constructor(hub: Holder) {
    this.#hub = hub
  }

  static async create(): Promise<Network> {
    const script = `${OUTER_PID}; ip link add br0 up type bridge; ${STAY}`
    return new Network(await hold(['--net', 'sh', '-ec', script]))
  }

  /** Boots a machine at 10.0.0.NUMBER. It has Node.js, and stand-ins for systemctl and npm. */
  async add(name: string, number: number): Promise<Machine> {
    const node = realpathSync(process.execPath)
    const shared = [ROOT, join(ROOT, 'target/releases')].flatMap((folder) => {
      mkdirSync(folder, { recursive: true })
      return realpathSync(folder)
    })
    if (!node.startsWith('/usr/')) shared.push(dirname(node))
    const namespaces = ['--net', '--mount', '--uts', '--pid', '--fork']
    const holder = await hold([...namespaces, 'sh', '-ec', BOOT, 'boot', this.#mountPoint, name, ...shared])
    const machine = new Machine(name, `10.0.0.${number}`, holder)
    this.machines.push(machine)
    const link = `v${++this.#links}`
    const plug = `ip link add ${link} master br0 up type veth peer name eth0 netns ${holder.pid}`
    outputOf(plug, await finished('nsenter', [`--target=${this.#hub.pid}`, '--net', ...plug.split(' ')]))
    await machine.run(`ip link set lo up; ip address add ${machine.address}/24 dev eth0; ip link set eth0 up
      rm -rf /etc/rotunda /etc/profile.d/rotunda.sh /var/lib/rotunda* /var/log/rotunda*
      userdel rotunda 2>/dev/null || true
      cd /usr/local/bin; rm -f npm systemctl rotunda*; [ "$(readlink -f node)" = '${node}' ] || ln -sf '${node}' node`)
    machine.write('/usr/local/bin/systemctl', `#!/bin/sh\nexec node '${SYSTEMCTL}' "$@"\n`, 0o755)
    // There is no registry. A package is a script that loads a build of this machine.
    const npm = '[ "$1 $2 $#" = "install --global 3" ] && install "$3" /usr/local/bin/rotunda'
    machine.write('/usr/local/bin/npm', `#!/bin/sh\n${npm}\n`, 0o755)
    return machine
  }

  async end(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.destroy()))
    await this.#hub.end()
    rmdirSync(this.#mountPoint)
  }
}

/** The first cores that this process may use, as taskset takes them. */
function cores(): string {
  const [, list] = /^Cpus_allowed_list:\s*(.*)$/m.exec(readFileSync('/proc/self/status', 'utf8'))!
  const all = list!.split(',').flatMap((range) => {
    const [first, last = first] = range.split('-').map(Number) as [number, number?]
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
  return all.slice(0, CORES).join()
}

export class Machine {
  readonly name: string
  readonly address: string
  isUp = true
  readonly #holder: Holder

  constructor(name: string, address: string, holder: Holder) {
    this.name = name
    this.address = address
    this.#holder = holder
  }

  /** Runs a script in a new login shell of root, in the folder /setup. It stops at the first command that fails. */
  attempt(script: string): Promise<Result> {
    const login = 'cd /setup; [ ! -e /etc/profile.d/rotunda.sh ] || . /etc/profile.d/rotunda.sh'
    const enter = [`--target=${this.#holder.pid}`, '--net', '--mount', '--uts', '--pid', '--root', '--wd']
    const shell = [
      'taskset',
      '--cpu-list',
      cores(),
      'bash',
      '--norc',
      '-eo',
      'pipefail',
      '-c',
      `${login}\n${script}`,
    ]
    return finished('nsenter', [...enter, ...shell])
  }

  /** The same, but it returns the output, and rejects if the script fails. */
  async run(script: string): Promise<string> {
    return outputOf(`on ${this.name}:\n${script}`, await this.attempt(script))
  }

  /** Starts a module of the tests with this machine's address, and a channel for messages. */
  fork(module: URL): ChildProcess {
    const args = [`--target=${this.#holder.pid}`, '--net', process.execPath, fileURLToPath(module)]
    return spawn('nsenter', args, { env: { PATH }, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  }

  /** Where this process finds a file of the machine. A relative path begins in /setup. */
  path(file: string): string {
    return join(`/proc/${this.#holder.pid}/root`, file.startsWith('/') ? '' : 'setup', file)
  }

  read(file: string): string {
    return readFileSync(this.path(file), 'utf8')
  }

  write(file: string, text: string, mode = 0o600): void {
    mkdirSync(dirname(this.path(file)), { recursive: true })
    writeFileSync(this.path(file), text, { mode })
  }

  /** Its processes die at once, and its disk is lost. The link goes first, so that its peers hear nothing of it. */
  async destroy(): Promise<void> {
    if (!this.isUp) return
    this.isUp = false
    await this.attempt('ip link delete eth0')
    await this.#holder.end()
  }
}
