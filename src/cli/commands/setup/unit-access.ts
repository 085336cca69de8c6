/** What the unit keeps from a node, and what `init` and `join` let it have for their flags. */
import { spawnSync } from 'node:child_process'
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { UsageError } from '../../../config/errors.js'
import { path as pathParser } from '../../../config/parsers.js'
import { type SettingKey, setting } from '../../../config/settings.js'
import { type HostSettings, SYSTEM_DATA, SYSTEM_DIRECTORY } from './host-settings.js'

export interface ServiceUser {
  readonly name: string
  readonly uid: number
  readonly gid: number
}

/** By ProtectHome and PrivateTmp. */
const HIDDEN = ['/home', '/root', '/run/user', '/tmp', '/var/tmp']
const FIRST_FREE_PORT = 1024

/** The paths that the flags name, without the host's own files. */
function pathsOf({ file }: HostSettings): [flag: string, path: string][] {
  return (Object.entries(file) as [SettingKey, string][])
    .filter(([key, path]) => setting(key).parse === pathParser && dirname(path) !== SYSTEM_DIRECTORY)
    .map(([key, path]) => [setting(key).flag, path])
}

/** With the links resolved in the part that exists. */
function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realPath(dirname(path)), basename(path))
}

/** Throws UsageError for a path that the unit's node would not see. */
export function refuseHiddenPaths(host: HostSettings): void {
  for (const [flag, path] of pathsOf(host)) {
    const hidden = HIDDEN.find((folder) =>
      [path, realPath(path)].some((one) => `${one}/`.startsWith(`${folder}/`)),
    )
    if (hidden !== undefined)
      throw new UsageError(
        `--${flag}: the systemd unit hides ${hidden} from the node: choose a path elsewhere, such as in /var or /srv`,
      )
  }
}

/** Throws UsageError for a path that the unit's user cannot use. The data directory is given to it later. */
export function refuseClosedPaths(host: HostSettings, user: ServiceUser): void {
  for (const [flag, path] of pathsOf(host)) {
    const isLog = path === host.node.auditLog
    const [test, verb] = flag === 'data' ? ['-x', 'enter'] : isLog ? ['-w', 'write'] : ['-r', 'read']
    const what = flag === 'data' || (isLog && !existsSync(path)) ? dirname(path) : path
    // Like the unit, runuser gives the user its further groups.
    if (spawnSync('runuser', ['-u', user.name, '--', 'test', test, what]).status === 1)
      throw new UsageError(
        `--${flag}: the user ${user.name} may not ${verb} ${what}: change its owner or mode, or choose another path`,
      )
  }
}

/** The unit's drop-ins for these settings, by name. */
export function dropIns({ node: { dataDirectory, auditLog, listen, peerListen } }: HostSettings) {
  const found = new Map<string, string>()
  const paths = [dataDirectory, ...(auditLog === undefined ? [] : [dirname(auditLog)])]
    .filter((path) => path !== SYSTEM_DATA)
    .map((path) => JSON.stringify(path).replaceAll('%', '%%'))
    .join(' ')
  if (paths !== '')
    found.set('paths.conf', `[Unit]\nRequiresMountsFor=${paths}\n\n[Service]\nReadWritePaths=${paths}\n`)
  if (Math.min(listen.port, peerListen.port) < FIRST_FREE_PORT)
    found.set(
      'ports.conf',
      '[Service]\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n',
    )
  return found
}
