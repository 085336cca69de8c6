/** What `init` and `join` do for a host with systemd: the node's user, its unit, and the settings of root's shell. */
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { UNIT_FILE } from '../../../common/package-files.js'
import { Fault, UsageError } from '../../../config/errors.js'
import { createDurablyNow } from '../../../io/durable-file.js'
import { makeDirectory } from '../../../io/files.js'
import { printError } from '../../terminal.js'
import { type HostSettings, SYSTEM_DATA, SYSTEM_DIRECTORY } from './host-settings.js'
import { dropIns, refuseHiddenPaths, type ServiceUser } from './unit-access.js'

const USER = 'rotunda'
const UNITS = '/etc/systemd/system'
const PROFILE = '/etc/profile.d/rotunda.sh'

/** The unit names that directory. An image may have the folder of units without systemd. */
export function usesSystemd({ directory }: HostSettings): boolean {
  if (directory !== SYSTEM_DIRECTORY || process.geteuid?.() !== 0 || !existsSync(UNITS)) return false
  return (process.env.PATH ?? '').split(':').some((folder) => existsSync(join(folder, 'systemctl')))
}

/** Creates the user unless it exists. Throws UsageError if the unit would start another node than this one, or Fault. */
export function serviceUser(host: HostSettings): ServiceUser {
  if (host.node.requireAuth !== true)
    throw new UsageError('the systemd unit starts no open node: leave out --require-auth=false')
  refuseHiddenPaths(host)
  const [path, text] = variablesOf(host)
  if (existsSync(path) && readFileSync(path, 'utf8') !== text)
    throw new UsageError(`${path} exists, with other settings: move it aside`)
  if (spawnSync('id', [USER]).status !== 0) {
    const flags = ['--system', '--user-group', '--home-dir', SYSTEM_DATA, '--shell', '/usr/sbin/nologin']
    const { status, stderr, error } = spawnSync('useradd', [...flags, USER], { encoding: 'utf8' })
    if (status !== 0)
      throw new Fault(
        `the user ${USER} cannot be made (${error?.message ?? stderr.trim()}): make it yourself, and repeat this`,
      )
  }
  const id = (flag: string) => Number(execFileSync('id', [flag, USER]))
  return { name: USER, uid: id('-u'), gid: id('-g') }
}

/** Returns the commands that start the node, and that give a running shell its settings. `mayRun`: with older orders. */
export function installUnit(host: HostSettings, mayRun: boolean): string[] {
  install(...variablesOf(host))
  for (const [name, text] of dropIns(host)) install(`${UNITS}/rotunda.service.d/${name}`, text)
  install(`${UNITS}/rotunda.service`, readFileSync(UNIT_FILE, 'utf8'))
  const own = (name: string) => join(SYSTEM_DIRECTORY, name)
  install(PROFILE, `[ ! -r ${own('config.json')} ] || export ROTUNDA_CONFIG=${own('config.json')}\n`)
  const start = mayRun
    ? 'systemctl enable rotunda && systemctl restart rotunda'
    : 'systemctl enable --now rotunda'
  return [start, `. ${PROFILE}`]
}

/** The unit's EnvironmentFile. Its token may only read the status. */
function variablesOf({ directory, node: { name, dataDirectory } }: HostSettings): [string, string] {
  const data = dataDirectory === SYSTEM_DATA ? '' : `ROTUNDA_DATA=${JSON.stringify(dataDirectory)}\n`
  return [
    join(directory, 'name.env'),
    `ROTUNDA_NAME=${name}\nROTUNDA_TOKEN_FILE=${directory}/status.token\n${data}`,
  ]
}

function install(path: string, text: string): void {
  makeDirectory(dirname(path), 0o755)
  if (!existsSync(path)) createDurablyNow(path, text)
  if (readFileSync(path, 'utf8') === text) chmodSync(path, 0o644)
  else printError(`warning: ${path} exists with other contents, and is left as it is`)
}
