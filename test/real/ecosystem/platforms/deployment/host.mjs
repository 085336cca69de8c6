/** A machine with a real systemd: a folder that systemd-nspawn boots in a network namespace. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, openSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { output, quoted } from '../tools.mjs'
import { eventually, shell } from './lab.mjs'

export const ROOT_SHELL = ['env', '-i', 'HOME=/root', 'PATH=/usr/local/bin:/usr/bin:/usr/sbin']
/** The hierarchies that systemd manages: two beside cgroup v1, or else the only one. */
const HIERARCHIES = existsSync('/sys/fs/cgroup/systemd')
  ? ['/sys/fs/cgroup/systemd', '/sys/fs/cgroup/unified'].filter(existsSync)
  : ['/sys/fs/cgroup']

export class Host {
  #network
  #groups
  #exited
  #init

  /** The host `dbNUMBER`, at 10.0.0.NUMBER on the bridge of `hub`. It is a copy of `template`, and is off. */
  static async create(lab, hub, template, number) {
    const host = new Host()
    const network = await lab.network(`db${number}`)
    host.#network = network
    host.#groups = HIERARCHIES.map((hierarchy) => `${hierarchy}/${network}`).join(' ')
    host.address = `10.0.0.${number}`
    host.root = path.join(template, '..', `db${number}`)
    await copySystem(template, host.root)
    writeFileSync(path.join(host.root, 'etc/hostname'), `db${number}\n`)
    for (const file of ['etc/machine-id', 'etc/resolv.conf']) writeFileSync(path.join(host.root, file), '')
    await shell(`ip -n ${hub} link add v${number} type veth peer name eth0 netns ${network}
      ip -n ${hub} link set v${number} master br0 up
      ip -n ${network} address add ${host.address}/24 dev eth0
      ip -n ${network} link set eth0 up`)
    lab.atEnd(() => host.kill())
    return host
  }

  async boot() {
    // A control group of its own stands in for a unit, so that no systemd has to run outside.
    const script = `for group in ${this.#groups}; do mkdir -p $group; echo $$ > $group/cgroup.procs; done
      exec systemd-nspawn --boot --directory=${quoted(this.root)} --register=no --keep-unit --resolv-conf=off \
        --machine=${this.#network} --link-journal=no --console=read-only --network-namespace-path=/run/netns/${this.#network}`
    const log = openSync(`${this.root}.log`, 'a')
    const child = spawn('sh', ['-ec', script], { stdio: ['ignore', log, log], detached: true })
    closeSync(log)
    this.#exited = once(child, 'exit')
    this.#init = await eventually(() => shell(`pgrep --parent ${child.pid} --exact systemd`))
    await eventually(() => this.run('systemctl is-active basic.target'))
  }

  /** Runs a script as root after a login, in root's home. Rejects if any command fails. */
  run(script) {
    const login = ['sh', '-lec', `cd\n${script}`]
    return output('nsenter', ['--all', `--target=${this.#init}`, ...ROOT_SHELL, ...login])
  }

  /** Ends all its processes at once. */
  async kill() {
    if (this.#init === undefined) return
    process.kill(Number(this.#init), 'SIGKILL')
    this.#init = undefined
    await this.#exited
    await shell(`find ${this.#groups} -depth -type d -exec rmdir {} +`)
  }
}

/** The files in /usr are only added to, so the copies share them. */
export function copySystem(from, to) {
  const script = `mkdir -p ${quoted(to)}; cp -al usr ${quoted(to)}; cp -a $(ls | grep -vx usr) ${quoted(to)}`
  return shell(script, { cwd: from })
}
