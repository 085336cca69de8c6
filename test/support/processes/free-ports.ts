import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'
import { isPortFree } from '../../../src/assembly/listen.js'

/** Below the ephemeral range, so that a killed node finds its port free again. */
const FIRST_PORT = 12_000
const BLOCK_PORTS = 1_000
const BLOCKS = 20
/** `rotunda dev` takes the ports after the one that it is given, too, and as many for its peers further up. */
const APART = 10
const PEER_PORT_DISTANCE = 100
const REACH = PEER_PORT_DISTANCE + 2 * APART
/** Up to this many ports are kept apart. Each rules out less than 60 others, so some always remain. */
const SPREAD = 15

const given = new Set<number>()
let ownFirst: Promise<number> | undefined

/**
 * Distinct free ports from a block that only this test process uses. Another test's port is free while its node is
 * down, and must not be taken.
 */
export async function freePorts(count: number): Promise<number[]> {
  ownFirst ??= ownBlock()
  const first = await ownFirst
  const found: number[] = []
  while (found.length < count) {
    const port = randomInt(first, first + BLOCK_PORTS - REACH)
    const isNear = given.values().some((other) => mayMeet(port, other))
    const isTaken = given.has(port) || (isNear && given.size < SPREAD)
    if (isTaken) continue
    // Reserve it before awaiting, because other tests in this process are searching too.
    given.add(port)
    if (await isPortFree('127.0.0.1', port)) found.push(port)
  }
  return found
}

/** Whether `rotunda dev` at one of these ports could take the other. */
function mayMeet(port: number, other: number): boolean {
  const distance = Math.abs(port - other)
  return distance < APART || Math.abs(distance - PEER_PORT_DISTANCE) < APART
}

/** Claims a block for the life of this process by listening on its last port. Returns its first port. */
async function ownBlock(): Promise<number> {
  for (let block = 0; block < BLOCKS; block++) {
    const first = FIRST_PORT + block * BLOCK_PORTS
    if (await hold(first + BLOCK_PORTS - 1)) return first
  }
  return FIRST_PORT + BLOCK_PORTS * randomInt(BLOCKS)
}

function hold(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => resolve(true)).unref()
  })
}
