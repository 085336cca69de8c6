/**
 * The entry point of a worker process of a multi-core member (core-processes.ts). It is an ordinary node that the
 * primary process controls.
 */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { ComposedNode } from '../../assembly/compose.js'
import { type CoreMessage, type CoreStartMessage, METRICS_WANTED } from '../../assembly/core-processes.js'
import { setAside } from '../../assembly/storage.js'
import { UsageError } from '../../config/errors.js'
import { adoptSocket, type HandoffMessage } from '../../io/socket-handoff.js'
import { onStopSignals } from '../stop-signal.js'
import { serve } from './start.js'

const POLL_MS = 100

export async function core(): Promise<number> {
  if (process.send === undefined) throw new UsageError('core is an internal command of rotunda start --cores')
  // Ignore signals; the primary says when to stop. systemd signals all processes at once, but they must keep serving
  // during --drain.
  onStopSignals(
    () => {},
    () => {},
  )
  const stopRequested = once(process, 'disconnect').then((): 'asked' => 'asked')
  const [{ config, processes }] = (await once(process, 'message')) as [CoreStartMessage]
  let serving: ComposedNode | undefined
  let told: CoreMessage | undefined
  const tellState = (): void => {
    const state = serving?.api.isReady === true ? 'ready' : 'serving'
    if (state !== told) tell(state)
    told = state
  }
  process.on('message', (message: HandoffMessage | typeof METRICS_WANTED, socket?: Socket) => {
    if (serving === undefined) socket?.destroy()
    else if (message === METRICS_WANTED) tell({ metrics: serving.api.metrics() })
    else if (socket !== undefined) serving.take(adoptSocket(socket, message), message.door)
  })
  let looking: NodeJS.Timeout | undefined
  const end = await serve({
    config,
    processes,
    warnings: [],
    stopRequested,
    setForceExit: () => {},
    onServing(node) {
      serving = node
      tellState()
      looking ??= setInterval(tellState, POLL_MS).unref()
    },
  })
  clearInterval(looking)
  if (end === 'left') {
    await setAside(config, Date.now())
    await new Promise((sent) => process.send!('left' satisfies CoreMessage, sent))
  }
  if (process.connected) process.disconnect!()
  return 0
}

/** Sends to the primary. If that is gone, the message is dropped and this process ends soon. */
function tell(word: CoreMessage): void {
  if (process.connected) process.send!(word, undefined, undefined, () => {})
}
