/** Tells addresses that only this machine can dial from those of other hosts, by what their names mean here. */

import { BlockList, isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { sharedLookup } from '../../common/network/name-lookup.js'

interface Address {
  readonly host: string
}

interface OwnAddresses {
  readonly listen: Address
  readonly advertise: Address
  readonly peerListen: Address
  readonly peerAdvertise: Address
  readonly join: readonly Address[]
}

const loopback = new BlockList()
loopback.addSubnet('127.0.0.0', 8, 'ipv4')
loopback.addAddress('::1', 'ipv6')

/** 127.0.0.0/8, ::1 or localhost. */
export function isLoopback(host: string): boolean {
  const version = isIP(host)
  if (version === 0) return host.toLowerCase() === 'localhost'
  return loopback.check(host, version === 4 ? 'ipv4' : 'ipv6')
}

/** The IP addresses of a host. None if its name is not known. */
export type Resolve = (host: string) => Promise<readonly string[]>

const resolveHere: Resolve = (host) =>
  new Promise((resolve) => {
    if (isIP(host) !== 0) return resolve([host])
    if (isLoopback(host)) return resolve(['127.0.0.1'])
    sharedLookup()(host, { all: true }, (_, found) =>
      resolve(typeof found === 'string' ? [found] : found.map(({ address }) => address)),
    )
  })

/** The first of these hosts that is known not to be this machine. */
export async function firstOtherHost(
  hosts: readonly string[],
  resolve = resolveHere,
): Promise<string | undefined> {
  const found = await Promise.all(hosts.map(resolve))
  const isOther = (address: string) => !isLoopback(address) && !isOfInterface(address)
  return hosts.find((_, at) => found[at]!.length > 0 && found[at]!.every(isOther))
}

function isOfInterface(address: string): boolean {
  return Object.values(networkInterfaces()).some((each) => each?.some((one) => one.address === address))
}

/** A message if `join` names another host, and the node listens where only this machine can dial it. */
export async function whyUnreachable(own: OwnAddresses, resolve = resolveHere): Promise<string | undefined> {
  const { listen, advertise, peerListen, peerAdvertise, join } = own
  if (join.length === 0) return undefined
  // Serving only local clients may be meant, but not by a name of the host.
  const [peers, clients] = await Promise.all([
    loopbackOf(peerListen, peerAdvertise, resolve),
    isLoopback(listen.host) ? undefined : loopbackOf(listen, advertise, resolve),
  ])
  const address = peers ?? clients
  if (address === undefined) return undefined
  const hosts = join.map(({ host }) => host)
  const other = await firstOtherHost(hosts, resolve)
  if (other === undefined) return undefined
  const [flag, { host }] = peers === undefined ? ['--listen', listen] : ['--peer-listen', peerListen]
  const cause = `--join names another host, ${other}, which cannot reach this node`
  if (isLoopback(host))
    return `${cause}: it listens only on ${host}. Give --peer-listen and --listen an address of this machine in that network.`
  return `${cause}: ${flag} has the name ${host}, which means ${address} on this machine. Correct that name in /etc/hosts, or listen on 0.0.0.0 and give the name with --advertise and --peer-advertise.`
}

/** The loopback address that the node listens on, unless it advertises another one, such as a proxy's. */
async function loopbackOf(
  listen: Address,
  advertise: Address,
  resolve: Resolve,
): Promise<string | undefined> {
  // A server takes the first address of a name.
  const [bound] = await resolve(listen.host)
  if (bound === undefined || !isLoopback(bound)) return undefined
  const isDirect = advertise.host === listen.host || (await resolve(advertise.host)).some(isLoopback)
  return isDirect ? bound : undefined
}
