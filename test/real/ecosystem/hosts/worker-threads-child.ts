/** Runs a node in one worker thread after another, on one directory, and prints the count that each has stored. Arguments: engine, directory, how each ends. */
import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { startNode } from '../../../../src/index.js'

if (isMainThread) {
  const [engine, data, ...endings] = process.argv.slice(2)
  for (const ending of endings) {
    const worker = new Worker(import.meta.filename, { workerData: { engine, data, ending } })
    const exited = once(worker, 'exit')
    console.log(...(await once(worker, 'message')))
    if (ending === 'terminate') await worker.terminate()
    await exited
  }
} else {
  const { ending, ...settings } = workerData
  const node = await startNode({ name: 'a', listen: '127.0.0.1:0', peerListen: '127.0.0.1:0', ...settings })
  const counts = node.bucket<number>('counts')
  const { value } = await counts.update('starts', (count = 0) => count + 1)
  parentPort!.postMessage(String(value))
  for (let key = 0; ending === 'terminate'; key++) await counts.set(`busy-${key}`, key)
  await node.stop()
}
