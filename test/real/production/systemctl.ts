/**
 * A stand-in for systemctl on the machines of network.ts. It runs a unit's own lines, with its user and variables, and
 * appends their output and exit codes to /var/log/UNIT.log. It restarts nothing, has no sandbox, and fires no timer;
 * `npm run part -- platforms systemd` has a real systemd for those.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'

class Service {
  readonly #unit: string
  readonly #log: string
  readonly #pidFile: string

  constructor(name: string) {
    this.#unit = readFileSync(`/etc/systemd/system/${name}.service`, 'utf8').replaceAll('%H', hostname())
    this.#log = `/var/log/${name}.log`
    this.#pidFile = `/run/${name}.pid`
  }

  start(): void {
    if (this.#mainPid() !== undefined) return
    const [user, mode, state] = ['User', 'StateDirectoryMode', 'StateDirectory'].map((key) => this.#one(key))
    execFileSync('install', ['-d', '-o', user!, '-g', user!, '-m', mode!, `/var/lib/${state}`])
    if (this.#all('Type')[0] === 'oneshot') {
      if (this.#run('ExecStart') !== 0) throw new Error(readFileSync(this.#log, 'utf8'))
      return
    }
    const { args, options } = this.#command('ExecStart')
    // The shell stays to record the exit code. It leads a process group, which stands for the unit's cgroup.
    const script = `trap : TERM; sh -c 'echo $$ >${this.#pidFile}; exec "$@"' sh "$@"
      echo "systemd: ExecStart exited with $?"; rm ${this.#pidFile}`
    writeFileSync(this.#pidFile, '')
    spawn('sh', ['-c', script, 'sh', ...args], { ...options, detached: true }).unref()
  }

  async stop(): Promise<void> {
    const pid = this.#mainPid()
    if (pid === undefined) return
    this.#run('ExecStop', { MAINPID: pid })
    const group = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')[2]
    process.kill(-Number(group), 'SIGTERM')
    const untilMs = performance.now() + 1_000 * Number(this.#one('TimeoutStopSec'))
    while (this.#mainPid() !== undefined) {
      if (performance.now() < untilMs) await sleep(50)
      else {
        process.kill(-Number(group), 'SIGKILL')
        rmSync(this.#pidFile)
        appendFileSync(this.#log, 'systemd: ExecStart exited with SIGKILL\n')
      }
    }
  }

  #mainPid(): string | undefined {
    return existsSync(this.#pidFile) ? readFileSync(this.#pidFile, 'utf8').trim() : undefined
  }

  #run(key: string, variables = {}): number | null {
    const { args, options } = this.#command(key, variables)
    const { status } = spawnSync(args[0]!, args.slice(1), options)
    appendFileSync(this.#log, `systemd: ${key} exited with ${status}\n`)
    return status
  }

  #command(key: string, variables = {}) {
    const files = this.#all('EnvironmentFile').map((file) => file.replace(/^-/, ''))
    const assignments = [
      ...this.#all('Environment'),
      ...files.filter(existsSync).flatMap((file) => readFileSync(file, 'utf8').trim().split('\n')),
    ]
    const env: NodeJS.ProcessEnv = {
      PATH: process.env.PATH,
      ...Object.fromEntries(assignments.map((line) => line.split(/=(.*)/, 2))),
      ...variables,
    }
    const line = this.#one(key).replace(/^-/, '')
    const words = Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted = word]) =>
      quoted.replace(/\$\$|\$\{(\w+)\}/g, (_, name) => (name === undefined ? '$' : (env[name] ?? ''))),
    )
    const user = this.#one('User')
    const limits = this.#all('LimitNOFILE').map(
      (count) => `ulimit -n ${count} 2>/dev/null || ulimit -n $(ulimit -Hn);`,
    )
    const prepare = ['sh', '-c', `${limits.join('')} umask ${this.#one('UMask')}; exec "$@"`, 'sh']
    const log = openSync(this.#log, 'a')
    return {
      args: [...prepare, 'setpriv', `--reuid=${user}`, `--regid=${user}`, '--init-groups', ...words],
      options: { env, cwd: '/', stdio: ['ignore', log, log] as ['ignore', number, number] },
    }
  }

  #all(key: string): string[] {
    return Array.from(this.#unit.matchAll(new RegExp(`^${key}=(.*)$`, 'gm')), ([, value]) => value!)
  }

  #one(key: string): string {
    const values = this.#all(key)
    if (values.length !== 1) throw new Error(`the unit has ${values.length} lines with ${key}`)
    return values[0]!
  }
}

const [verb, ...words] = process.argv.slice(2)
const action = words[0] === '--now' ? { enable: 'start', disable: 'stop' }[verb!] : verb
if (!['start', 'stop', 'restart', 'daemon-reload'].includes(action!))
  throw new Error(`the stand-in for systemctl lacks "${verb}"`)
for (const name of words.filter((word) => word !== '--now')) {
  const service = new Service(name.replace(/\.timer$/, ''))
  if (name.endsWith('.timer')) continue
  if (action !== 'start') await service.stop()
  if (action !== 'stop') service.start()
}
