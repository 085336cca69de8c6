/** `rotunda token create --connection-string`: chooses the addresses and the CA that go with the token. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isCoreName } from '../../common/core-names.js'
import { limits } from '../../common/limits.js'
import { formatConnectionString } from '../../common/network/connection-string.js'
import { coreIn } from '../../common/network/core-address.js'
import type { ClusterJson, MemberJson } from '../../common/status/cluster-json.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { currentMembers, isAway } from '../../diagnostics/members.js'
import { hasToken, tlsOptions } from '../remote/credentials.js'
import { ask, json } from '../remote/http.js'
import { printError } from '../terminal.js'

/** A new token reaches the node's other processes within a second or so. */
const TRIES = 10
const PAUSE_MS = 200

/** The string with the addresses that the user has named. Throws UsageError, so call it before the token is made. */
export function stringOfGiven({ connectTo, urls, url }: Settings, token: string): string {
  const named = connectTo ?? urls.filter(({ protocol }) => protocol === url.protocol)
  if (named.some(({ protocol }) => protocol !== url.protocol))
    throw new UsageError(`--connect-to must begin with ${url.protocol}//, as the address that is asked does`)
  if (named.some(({ pathname }) => pathname !== '/' && coreIn(`${pathname}/`) === undefined))
    throw new UsageError('a connection string holds no path: name other addresses with --connect-to')
  const text = stringOf(
    named.map(({ origin }) => origin),
    token,
  )
  if (text.length > limits.connectionStringBytes)
    throw new UsageError(
      "--ca holds too many certificates for a connection string: name the cluster's CA alone",
    )
  return text
}

/** The string with the members' addresses, unless others are wanted. It never fails: the token exists by now. */
export async function finalString(settings: Settings, token: string): Promise<string> {
  const { connectTo, url } = settings
  const isSecure = url.protocol === 'https:'
  if (!isSecure) printError('this string uses no TLS, so its token travels unencrypted')
  else if (tlsOptions().ca === undefined)
    printError(
      'this string holds no CA, since the command was given none: applications must trust it already',
    )
  // Members without TLS behind a proxy with it are reached only through the proxy.
  const members = connectTo ? [] : (await membersAt(url, token)).filter(({ tls }) => tls === isSecure)
  const urls = spread(members).map(({ address }) => `${url.protocol}//${address}`)
  return urls.length > 0 ? stringOf(urls, token) : stringOfGiven(settings, token)
}

function stringOf(urls: readonly string[], token: string): string {
  return formatConnectionString({ urls: [...new Set(urls)], ca: tlsOptions().ca, token })
}

/** The members that stay. With only the secret, the command has no token but the new one. */
async function membersAt(url: URL, token: string): Promise<MemberJson[]> {
  const headers = hasToken() ? {} : { Authorization: `Bearer ${token}` }
  try {
    for (let tries = 1; ; tries++) {
      const answer = await ask(url, { method: 'GET', path: '/v1/cluster', headers })
      if (answer.status === 401 && tries < TRIES) await sleep(PAUSE_MS)
      else
        return currentMembers(json<ClusterJson>(answer, url, ['members']).members).filter(
          ({ name, address, status }) => address !== '' && status !== 'leaving' && !isCoreName(name),
        )
    }
  } catch (error) {
    if (!(error instanceof Fault || error instanceof UsageError)) throw error
    printError(`warning: the string names only the address that was asked, not the members: ${error.message}`)
    return []
  }
}

/** Takes turns among the zones, so that the loss of one leaves an address. Members that are down come last. */
function spread(members: readonly MemberJson[]): MemberJson[] {
  const sorted = members.toSorted((one, other) => Number(isAway(one)) - Number(isAway(other)))
  const rank = (member: MemberJson) => sorted.filter(({ zone }) => zone === member.zone).indexOf(member)
  return sorted.toSorted((one, other) => rank(one) - rank(other)).slice(0, limits.connectionStringAddresses)
}
