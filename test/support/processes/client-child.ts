/**
 * A program that uses the client library. It is a separate process, because NODE_EXTRA_CA_CERTS decides which
 * certificates it trusts. It reads and writes until standard input ends, then prints the results. Arguments: the URLs.
 */
import { connect } from '../../../src/client/node.js'
import { thinkTime } from '../full-run.js'

export interface Told {
  readonly calls: number
  readonly failures: readonly string[]
  /** All addresses that it was ever connected to. */
  readonly connected: readonly string[]
}

const connected = new Set<string>()
const failures: string[] = []
let calls = 0
let isOver = false
process.stdin.on('end', () => {
  isOver = true
})
process.stdin.resume()

const db = await connect(process.argv.slice(2), {
  timeoutMs: 20_000,
  onEvent(event) {
    if (event.type !== 'connected') return
    connected.add(event.address)
    process.stdout.write(`reached ${event.address}\n`)
  },
})
process.stdout.write('connected\n')
const bucket = db.bucket<number>('child')
for (let turn = 0; !isOver; turn++) {
  calls++
  try {
    await bucket.set(`k${turn % 50}`, turn)
    const found = await bucket.get(`k${turn % 50}`)
    if (found.value !== turn) failures.push(`k${turn % 50} is ${found.value}, not ${turn}`)
  } catch (error) {
    failures.push(String(error))
  }
  await new Promise((resolve) => setTimeout(resolve, 5))
  if (turn >= 50) await thinkTime()
}
await db.close()
process.stdout.write(`${JSON.stringify({ calls, failures, connected: [...connected] } satisfies Told)}\n`)
