import { rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { environmentVariable, setting } from '../config.js'
import { Output } from '../io/output.js'
import { ensureSecret } from '../io/secret.js'
import { VERSION } from '../version.js'
import type { Fault } from './ask.js'
import { NODE_KINDS } from './commands.js'
import { prepareDataDirectory, temporaryDirectory } from './data-directory.js'
import { HOST, leftOut, type NodePlan, near, planNodes } from './dev/plan.js'
import { untilReady } from './dev/readiness.js'
import { Supervisor } from './dev/supervisor.js'
import type { Invocation } from './resolve.js'
import { onNpmGone, onParentGone, onStopSignals } from './stop-signal.js'
import { UsageError } from './usage-error.js'
import { hostPortText } from './values.js'

/** A reader who stands still gets so long for the last lines. */
const LAST_LINES_MS = 1_000

/** `rotunda dev`: a whole cluster on this machine, one process a node, until it is told to stop. */
export async function dev(invocation: Invocation): Promise<number> {
  const { data, nodes, port } = invocation.settings
  if (port + nodes - 1 > 65_535) throw new UsageError(`--port ${port} leaves no room for ${nodes} nodes`)
  const root = data === undefined ? temporaryDirectory() : resolve(data)
  try {
    if (data !== undefined) for (const warning of prepareDataDirectory(root)) say(warning)
    return await runCluster(invocation, root)
  } finally {
    if (data === undefined) rmSync(root, { recursive: true, force: true, maxRetries: 3 })
    await output.emptied(LAST_LINES_MS)
  }
}

async function runCluster(invocation: Invocation, root: string): Promise<number> {
  const { settings } = invocation
  const stopped = new StopOrder()
  const { nodes, port: firstPort, devListen: host } = settings
  const plans = await planNodes({ root, nodes, firstPort, host })
  const secretFile = ensureSecret(join(root, 'secret'))
  const supervisor = new Supervisor({
    plans,
    flags: (plan) => nodeFlags(plan, plans, secretFile, invocation),
    // The URL may hold a password, and all users of a machine can read a process's flags.
    env: { [environmentVariable(setting('mysqlUrl'))]: settings.mysqlUrl },
    level: settings.logLevel ?? 'warn',
    say,
  })
  onStopSignals(
    () => stopped.give(),
    () => {
      supervisor.kill()
      if (settings.data === undefined) rmSync(root, { recursive: true, force: true, maxRetries: 3 })
      process.exit(1)
    },
  )
  if (settings.stopWithParent) onParentGone(() => stopped.give())
  onNpmGone(() => stopped.give())
  supervisor.onFailedStart = (fault) => stopped.give(fault)
  announce(plans, root, settings.data === undefined)
  supervisor.start()
  await Promise.race([
    untilReady(plans, stopped.signal, (what) => say(`Still waiting: ${what}.`)),
    stopped.given,
  ])
  if (!stopped.signal.aborted) {
    supervisor.running()
    celebrate(plans, supervisor)
  }
  const fault = await stopped.given
  if (fault === undefined) say('Stopping.')
  await supervisor.stop()
  if (settings.stopWithParent) process.stdin.destroy()
  if (fault !== undefined) throw fault
  return 0
}

/** The order to stop, from a signal or from a node that could not start. */
class StopOrder {
  readonly #controller = new AbortController()
  readonly signal = this.#controller.signal
  #resolve: (fault: Fault | undefined) => void = () => {}
  /** Resolves with the fault that made stopping necessary, or undefined where someone asked for it. */
  readonly given = new Promise<Fault | undefined>((resolve) => {
    this.#resolve = resolve
  })

  give(fault?: Fault): void {
    this.#resolve(fault)
    this.#controller.abort()
  }
}

/** All get the same list: they begin a cluster together where there is none, and one that lost its directory finds the others. */
function nodeFlags(
  plan: NodePlan,
  plans: readonly NodePlan[],
  secretFile: string,
  { settings, given }: Invocation,
): string[] {
  const everybody = plans.map(({ peerPort }) => `${HOST}:${peerPort}`)
  const isNew = plans.every(({ hasHistory }) => !hasHistory)
  const passedOn = NODE_KINDS.filter((key) => given.has(key) && key !== 'mysqlUrl')
  const host = settings.devListen
  const flags: [string, string][] = [
    ['name', plan.name],
    ['data', plan.directory],
    ['listen', hostPortText({ host, port: plan.port })],
    ['advertise', hostPortText({ host: near(host), port: plan.port })],
    ['peer-listen', `${HOST}:${plan.peerPort}`],
    ['secret-file', secretFile],
    ['log-level', settings.logLevel === 'debug' ? 'debug' : 'info'],
    ['join', everybody.join()],
    // A write that came before all have joined would keep the others out.
    ...(isNew ? [['await-members', String(plans.length)] as [string, string]] : []),
    // They talk over loopback, where nobody else can listen.
    ...(given.has('peerLinks') ? [] : [['peer-links', 'clear'] as [string, string]]),
    ...passedOn.map((key): [string, string] => [setting(key).flag, String(settings[key])]),
  ]
  return flags.map(([flag, value]) => `--${flag}=${value}`)
}

const output = new Output({ fd: 1, gap: (lines) => `(${lines} lines could not be written here.)\n` })

function say(line: string): void {
  output.write(`${line}\n`)
}

function announce(plans: readonly NodePlan[], root: string, temporary: boolean): void {
  const where = temporary ? `${root}, removed at the end` : root
  say(
    `Rotunda ${VERSION}: ${plans.length} ${plans.length === 1 ? 'node' : 'nodes'} on this machine, data in ${where}`,
  )
  const absent = leftOut(root, plans.length)
  if (absent.length > 0)
    say(`Members of this directory that are not started, and count as down: ${absent.join(', ')}`)
}

function celebrate(plans: readonly NodePlan[], supervisor: Supervisor): void {
  for (const plan of plans) say(`  ${plan.name}  ${plan.url}  pid ${supervisor.pid(plan)}`)
  say(`Peer ports, for traffic between nodes: ${plans.map(({ peerPort }) => peerPort).join(', ')}`)
  const tookSeconds = (performance.now() / 1000).toFixed(1)
  say(`Ready to serve after ${tookSeconds} s. Ctrl-C stops it. Try:`)
  const [first, last] = [plans[0]!, plans.at(-1)!]
  say(`  curl -X PUT --data-binary 'hello' ${first.url}/v1/kv/demo/greeting`)
  say(`  curl ${last.url}/v1/kv/demo/greeting`)
}
