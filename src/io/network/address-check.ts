/** Finds out whether the members can dial a joining node at the address that it advertises. */

import { clearTimeout, setTimeout } from '../../common/real-timers.js'
import type { AddressFault, NamedPeer } from '../../ports/network.js'
import { NONCE_BYTES } from '../../wire/handshake.js'
import { type LinkDeps, noPeerText } from './dialler.js'
import { DiallerHandshake, HandshakeError } from './handshake.js'
import { firstOtherHost, isLoopback } from './loopback.js'
import type { PeerSocket } from './peer-socket.js'

/** This node may share a machine with the joining one, so its own dial does not speak for all `members`. */
export async function addressFault(
  deps: LinkDeps,
  peer: NamedPeer,
  members: readonly string[],
): Promise<AddressFault | undefined> {
  const isLocal = hostsOf([peer.address]).some(isLoopback)
  const [other, text] = await Promise.all([
    isLocal ? firstOtherHost(hostsOf(members)) : undefined,
    whyNotReached(deps, peer),
  ])
  if (other !== undefined) return { isFinal: true, text: `that is loopback, and ${other} is another host` }
  return text === undefined ? undefined : { isFinal: false, text }
}

function hostsOf(addresses: readonly string[]): string[] {
  const urls = addresses.map((address) => `http://${address}`).filter((url) => URL.canParse(url))
  return urls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ''))
}

/** Hangs up after the first answer of the handshake, which names the node. Its link has proven that it knows the secret. */
function whyNotReached(deps: LinkDeps, { id, address }: NamedPeer): Promise<string | undefined> {
  return new Promise((resolve) => {
    let socket: PeerSocket
    try {
      socket = deps.connect(address, deps.hello().encrypts === true)
    } catch (error) {
      return resolve((error as Error).message)
    }
    const end = (why: string | undefined): void => {
      resolve(why)
      clearTimeout(deadline)
      socket.destroy('abandoned', 'the address is checked')
    }
    const deadline = setTimeout(() => end('it does not answer'), deps.timing.handshakeMs).unref()
    const handshake = new DiallerHandshake(deps.keyring(), 'control', deps.random.bytes(NONCE_BYTES))
    socket.onOpen = () => socket.send(handshake.begin())
    socket.onEnd = (ending) => end(noPeerText(ending))
    socket.onMessage = (bytes) => {
      try {
        end(handshake.challenged(bytes) === id ? undefined : 'another node listens there')
      } catch (error) {
        if (!(error instanceof HandshakeError)) throw error
        end(error.message)
      }
    }
  })
}
