/** A further process of a member that uses several cores (core-processes.ts): a node like any other, told by its first process what to do. */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { adoptSocket, type HandoffMessage } from '../../io/socket-handoff.js'
import { UsageError } from '../errors.js'
import type { ComposedNode } from '../startup/compose.js'
import { type CoreMessage, type CoreStartMessage, METRICS_WANTED } from '../startup/core-processes.js'
import { setAside } from '../startup/storage.js'
import { onStopSignals } from '../stop-signal.js'
import { serve } from './start.js'

const POLL_MS = 100

export async function core(): Promise<number> {
  if (process.send === undefined) throw new UsageError('core is for processes of rotunda start --cores alone')
  // The first process says when to stop. It hears the same signal from whoever sends one to all, as systemd does, and goes on serving with the others for a while (--drain).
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
  if (process.connected) process.disconnect()
  return 0
}

/** To the first process. One that has gone hears nothing, and this one ends soon. */
function tell(word: CoreMessage): void {
  if (process.connected) process.send!(word, undefined, undefined, () => {})
}
