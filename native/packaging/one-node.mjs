/** Starts a Rotunda command as a child process and waits until it can serve. For the checks; tests have their own. */
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

/** How long a start may take on a slow or emulated machine before the check gives up. */
const PATIENCE_MS = 300_000
const STOP_PATIENCE_MS = 60_000

/** Below the ephemeral range, so that a request to one node cannot take the port of the next. */
const FIRST_PORT = 12_000
const LAST_PORT = 31_000

/** Ports in a row that were free a moment ago. */
export async function freePorts(count) {
  for (;;) {
    const first = randomInt(FIRST_PORT, LAST_PORT)
    const ports = Array.from({ length: count }, (_, i) => first + i)
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports
  }
}

function isFree(port) {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}

/**
 * Runs a script with Node and resolves when /health/ready says so at each of the `urls`. Throws with the output when it does not.
 * `asGroup` stops the whole group as Ctrl-C in a terminal does, for what npm starts. `closeInput` stops a node that has
 * `--stop-with-parent`, which is the only clean way on Windows.
 */
export async function startNode({ script, args, cwd, env, urls, asGroup = false }) {
  const child = spawn(process.execPath, [script, ...args], { cwd, env, detached: asGroup })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk) => {
      output += chunk
    })
  }
  const signal = (name) => (asGroup ? endGroup(child.pid, name) : child.kill(name))
  const kill = () => signal('SIGKILL')
  const node = {
    output: () => output,
    exitCode: () => child.exitCode,
    stop: () => stop(child, () => signal('SIGINT'), kill),
    closeInput: () => stop(child, () => child.stdin.end(), kill),
    kill: () => stop(child, kill, kill),
  }
  const deadline = performance.now() + PATIENCE_MS
  while (!(await Promise.all(urls.map(isReady))).every(Boolean)) {
    if (hasExited(child) || performance.now() > deadline) {
      await node.stop()
      throw new Error(`it did not become ready (exit: ${child.exitCode ?? child.signalCode}):\n${output}`)
    }
    await pause(100)
  }
  return node
}

export async function isReady(url) {
  try {
    // Under Wine, the port of a killed node can accept a connection that nobody ever reads.
    return (await fetch(`${url}/health/ready`, { signal: AbortSignal.timeout(10_000) })).status === 200
  } catch {
    return false
  }
}

function hasExited(child) {
  return child.exitCode !== null || child.signalCode !== null
}

/** Calls `ask`, and `force` if the child has not exited in time. */
async function stop(child, ask, force) {
  if (hasExited(child)) return
  const gone = once(child, 'exit')
  ask()
  const timer = setTimeout(force, STOP_PATIENCE_MS)
  await gone
  clearTimeout(timer)
}

/** Windows knows neither groups nor signals; taskkill ends the tree. */
function endGroup(pid, signal) {
  if (process.platform === 'win32') spawn('taskkill', ['/pid', String(pid), '/T', '/F'])
  else process.kill(-pid, signal)
}
