/** What a node needs around it: its secret, and the addresses at which it listens. */

import { findSecret, type Secret, SecretError } from '../io/secret.js'
import type { Api } from '../server/api.js'
import type { NodeConfig } from './node-config.js'
import { cannotListen, freePort, obstacle } from './ports.js'
import { UsageError } from './usage-error.js'
import type { HostPort } from './values.js'

export function secretOf(config: NodeConfig): Secret {
  const { secretFile: file, dataDirectory, loopbackOnly } = config
  try {
    return findSecret({ file, dataDirectory, loopbackOnly })
  } catch (error) {
    throw error instanceof SecretError ? new UsageError(error.message) : error
  }
}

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
  const why = await obstacle(address.host, address.port)
  if (why !== undefined) throw cannotListen('peer-listen', address, why)
}
