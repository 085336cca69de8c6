/** Turns a connection string into the URLs and options that it stands for. Only the client for Node.js takes one. */
import { isConnectionString, parseConnectionString } from '../common/network/connection-string.js'
import type { ClientOptions } from './client.js'
import { type ClientTls, checkTls } from './node-platform.js'
import { badArgument } from './options/arguments.js'
import { checkOptions, TAKES } from './options/option-check.js'

type Options = ClientOptions & { readonly tls?: ClientTls | (() => ClientTls) | undefined }

/** Leaves URLs and their options as they are. Throws a TypeError that quotes nothing of a string. */
export function targetOf(given: string | readonly string[], options: Options = {}) {
  const texts: unknown[] = [given].flat().map((each: unknown) => (each instanceof URL ? each.href : each))
  const text = texts.find((each): each is string => typeof each === 'string' && isConnectionString(each))
  if (typeof options?.token === 'string' && options.token.includes('/token=rotunda_'))
    throw badArgument('token is a connection string: give it in place of the URLs')
  if (text === undefined) return { urls: given, options }
  if (texts.length > 1) throw badArgument('a connection string must be the only address: it names its nodes')
  const parsed = parseConnectionString(text)
  if (typeof parsed === 'string') throw badArgument(`the connection string ${parsed}`)
  checkOptions(TAKES.client.connect, options)
  if (options.token) throw badArgument('the connection string has a token: leave out the option token')
  const { urls, token, ca } = parsed
  return {
    urls,
    options: { ...options, token, tls: ca === undefined ? options.tls : withCa(options.tls, ca) },
  }
}

/** The program may still add a client certificate. */
function withCa(tls: Options['tls'], ca: string): Options['tls'] {
  const add = (own: ClientTls = {}): ClientTls => {
    checkTls(own)
    if (own?.ca) throw badArgument('the connection string has a CA: leave out the option tls.ca')
    return { ...own, ca }
  }
  return typeof tls === 'function' ? () => add(tls()) : add(tls)
}
