/** What a scheduled backup does before and after the copy: --wait-for-members and --upload. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterJson } from '../../../common/status/cluster-json.js'
import { Fault } from '../../../config/errors.js'
import type { Settings } from '../../../config/settings.js'
import { isAway } from '../../../diagnostics/members.js'
import { endsAtHangup } from '../../hangup.js'
import { chooseUrl } from '../../remote/choose-url.js'
import { ask, json } from '../../remote/http.js'
import { printError } from '../../terminal.js'

const POLL_MS = 1_000

/** Returns the node to ask, also if the time is over: the backup then tells what is wrong, and may still be of use. */
export async function untilMembersAreUp({ url: first, urls, waitForMembers }: Settings): Promise<URL> {
  if (typeof waitForMembers !== 'number') return first
  const untilMs = performance.now() + waitForMembers * 1_000
  for (let told = ''; ; await sleep(POLL_MS)) {
    const url = (await chooseUrl(urls)) ?? first
    const awaited = await awaitedAt(url)
    if (awaited === '' || performance.now() >= untilMs) return url
    if (awaited !== told) printError(`waiting for ${awaited}`)
    told = awaited
  }
}

/** Empty if there is nothing to wait for. */
async function awaitedAt(url: URL): Promise<string> {
  try {
    if ((await ask(url, { method: 'GET', path: '/health/ready' })).status >= 500) return url.origin
    const answer = await ask(url, { method: 'GET', path: '/v1/cluster' })
    // Waiting does not help a wrong token.
    if (answer.status >= 400 && answer.status < 500) return ''
    const { members } = json<ClusterJson>(answer, url, ['members'])
    const down = members.filter(isAway)
    return down.map(({ name }) => name).join(', ')
  } catch (error) {
    if (error instanceof Fault) return url.origin
    throw error
  }
}

/** False if the command has failed. Its output goes to standard error, so that --json stays readable. */
export async function upload({ upload: command }: Settings): Promise<boolean> {
  if (command === undefined) return true
  const script = endsAtHangup() ? command : `trap '' HUP; ${command}`
  const [code, signal] = await once(spawn(script, { shell: true, stdio: ['ignore', 2, 2] }), 'exit')
  if (code !== 0)
    printError(
      `--upload ended with ${signal ?? `exit code ${code}`}: the backup is on this disk only, and the cluster does not count it`,
    )
  return code === 0
}
