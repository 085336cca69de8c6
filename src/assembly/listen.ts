/** Chooses and checks the addresses that a node listens on, and explains failures. */

import { createServer } from 'node:net'
import { Fault } from '../config/errors.js'
import type { NodeConfig } from '../config/node-config.js'
import { type HostPort, hostPortText } from '../config/parsers.js'
import type { Api } from '../server/api.js'

/** Replaces port 0 with a free port, which must be known before it is advertised. */
export async function withPorts(config: NodeConfig): Promise<NodeConfig> {
  // Workers advertise the primary's ports.
  if (config.core !== undefined) return config
  const listen = await withPort('listen', config.listen)
  const peerListen = await withPort('peer-listen', config.peerListen)
  return Object.freeze({
    ...config,
    listen,
    peerListen,
    advertise: { ...config.advertise, port: config.advertise.port || listen.port },
    peerAdvertise: { ...config.peerAdvertise, port: config.peerAdvertise.port || peerListen.port },
    hasNewPeerPort: config.peerListen.port === 0 && config.peerAdvertise.port === 0,
  })
}

async function withPort(flag: string, address: HostPort): Promise<HostPort> {
  if (address.port !== 0) return address
  try {
    return { host: address.host, port: await listening(address.host, 0) }
  } catch (error) {
    throw cannotListen(flag, address, error as NodeJS.ErrnoException)
  }
}

export async function listen(api: Api, address: HostPort): Promise<void> {
  try {
    await api.listen(address.host, address.port)
  } catch (error) {
    throw cannotListen('listen', address, error as NodeJS.ErrnoException)
  }
}

/** Checks the address early for a helpful message. The node's own listen would give only the raw system error. */
export async function checkPeerListen(address: HostPort): Promise<void> {
  const why = await listenError(address.host, address.port)
  if (why !== undefined) throw cannotListen('peer-listen', address, why)
}

/** Whether this process could listen there now. */
export async function isPortFree(host: string, port: number): Promise<boolean> {
  return (await listenError(host, port)) === undefined
}

/** Why this process cannot listen there now. */
export function listenError(host: string, port: number): Promise<NodeJS.ErrnoException | undefined> {
  return listening(host, port).then(
    () => undefined,
    (error) => error,
  )
}

/** `flag` names the setting to change. */
export function cannotListen(flag: string, address: HostPort, error: NodeJS.ErrnoException): Fault {
  return new Fault(whyNot(`--${flag}`, address, error), { cause: error })
}

/** True if a node did not start because its port is taken. The network's port reports only Node's text, with the code in it. */
export function isPortInUse(error: unknown): boolean {
  const { cause, message } = Object(error)
  return cause?.code === 'EADDRINUSE' || `${message}`.includes('listen EADDRINUSE')
}

function whyNot(flag: string, address: HostPort, { code, message }: NodeJS.ErrnoException): string {
  const text = hostPortText(address)
  switch (code) {
    case 'EADDRINUSE':
      return `another process listens at ${text}: choose another address with ${flag}`
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return `this machine has no address ${address.host}: choose another with ${flag}`
    case 'EINVAL':
      return `${address.host} is a link-local address: choose another address of this machine with ${flag}`
    case 'EACCES':
      return `this user may not listen at ${text}: choose a port above 1023 with ${flag}`
    default:
      return `cannot listen at ${text}: ${message}`
  }
}

/** Binds the port, closes it again, and returns its number. */
function listening(host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', reject)
    server.listen({ host, port, exclusive: true }, () => {
      const address = server.address()
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : port))
    })
  })
}
