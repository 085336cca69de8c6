/** What a node needs around it: its secret, and the addresses at which it listens. */

import { createServer } from 'node:net'
import { type HostPort, hostPortText } from '../../config-parsers.js'
import type { Api } from '../../server/api.js'
import { Fault } from '../errors.js'
import type { NodeConfig } from './node-config.js'

/** Port 0 takes a free one. It must be known before others are told about it. */
export async function withPorts(config: NodeConfig): Promise<NodeConfig> {
  // Others are told where the first process listens.
  if (config.core !== undefined) return config
  const listen = await withPort('listen', config.listen)
  const peerListen = await withPort('peer-listen', config.peerListen)
  return Object.freeze({
    ...config,
    listen,
    peerListen,
    advertise: { ...config.advertise, port: config.advertise.port || listen.port },
    peerAdvertise: { ...config.peerAdvertise, port: config.peerAdvertise.port || peerListen.port },
  })
}

async function withPort(flag: string, address: HostPort): Promise<HostPort> {
  if (address.port !== 0) return address
  try {
    return { host: address.host, port: await freePort(address.host) }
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

/** The node listens there itself, later; what it hears then is a word of the system's alone. */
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

/** What to do about an address that cannot be listened at. `flag` is the one that names it. */
export function cannotListen(flag: string, address: HostPort, error: NodeJS.ErrnoException): Fault {
  return new Fault(whyNot(`--${flag}`, address, error))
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
      return `${address.host} belongs to one network alone: choose another address of this machine with ${flag}`
    case 'EACCES':
      return `this user may not listen at ${text}: choose a port above 1023 with ${flag}`
    default:
      return `cannot listen at ${text}: ${message}`
  }
}

/** A port of this host that nobody listens on now. */
function freePort(host: string): Promise<number> {
  return listening(host, 0)
}

/** The port that could be had; it is let go again before this resolves. */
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
