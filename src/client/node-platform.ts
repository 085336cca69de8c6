/** The Platform for Node.js. A pending call keeps the process alive; sockets and background timers do not. */

import { coreIn, coreProtocol } from '../common/network/core-address.js'
import { isSlowName, probeName, sharedLookup } from '../common/network/name-lookup.js'
import { clearTimeout, performance, setImmediate, setTimeout } from '../common/real-timers.js'
import { bound } from './async-context.js'
import { badArgument, checkOption } from './options/arguments.js'
import {
  ISOLATES_REQUESTS,
  LONG_BODY_BYTES,
  type Platform,
  type PlatformSocket,
  refusedSocket,
} from './platform.js'
import { isPlaintextAnswer } from './transport/runtime-errors.js'
import { WebSocket } from './ws.js'

/** True if no proxy can read the connection, because it is encrypted or on loopback. */
function isDirect(url: string): boolean {
  const { protocol, hostname } = new URL(url)
  return (
    protocol === 'wss:' ||
    hostname === 'localhost' ||
    hostname === '[::1]' ||
    /^127(\.\d+){3}$/.test(hostname)
  )
}

/** Longer than any error message of a node. */
const LONGEST_REFUSAL_BYTES = 4_096

interface HttpAnswer extends AsyncIterable<Uint8Array> {
  readonly statusCode?: number | undefined
  readonly headersDistinct: Readonly<Record<string, string[] | undefined>>
}

/** Reads the node's error from a refused WebSocket upgrade. */
async function reasonOf(refusal: HttpAnswer): Promise<string> {
  const parts: Uint8Array[] = []
  let bytes = 0
  try {
    for await (const part of refusal) {
      parts.push(part)
      bytes += part.length
      if (bytes > LONGEST_REFUSAL_BYTES) break
    }
    const { code, message } = JSON.parse(Buffer.concat(parts).toString()).error
    return `${code}: ${message}`
  } catch {
    return `it answered with HTTP ${refusal.statusCode}`
  }
}

const { connect, isIP } = process.getBuiltinModule('node:net')
const { randomInt } = process.getBuiltinModule('node:crypto')
/** Loaded on first use, which shortens the start of a client without TLS. */
const nodeTls = () => process.getBuiltinModule('node:tls')
const nodeHttps = () => process.getBuiltinModule('node:https')
type CreateSecureContext = ReturnType<typeof nodeTls>['createSecureContext']
type Agent = InstanceType<ReturnType<typeof nodeHttps>['Agent']>
type Tcp = ReturnType<typeof connect>
type SecureContextOptions = Parameters<CreateSecureContext>[0]

interface ConnectionOptions {
  readonly secureContext?: ReturnType<CreateSecureContext>
}

/** PEM contents, as in the options of Node's `https`. */
export interface ClientTls {
  /** The only CAs to trust. Default: those that Node trusts. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** The client certificate, for nodes that ask for one. `key` is its private key. */
  readonly cert?: string | Uint8Array | undefined
  readonly key?: string | Uint8Array | undefined
}

/** Runs TLS over our own TCP socket, which `opened` receives. The socket that Node would create cannot be reset. */
function secureConnection(
  url: string,
  tls: ConnectionOptions,
  lookup: ReturnType<typeof sharedLookup>,
  opened: (tcp: Tcp) => void,
): typeof connect {
  const { hostname, port, pathname } = new URL(url)
  const host = hostname.replace(/^\[|\]$/g, '')
  return () => {
    const tcp = connect({ host, port: Number(port || 443), lookup })
    opened(tcp)
    // A core is selected by ALPN. SNI takes only host names, not IP addresses.
    const core = coreIn(pathname)
    const wanted = core === undefined ? {} : { ALPNProtocols: [coreProtocol(core), 'http/1.1'] }
    return nodeTls().connect({
      ...tls,
      ...wanted,
      socket: tcp,
      host,
      servername: isIP(host) === 0 ? host : '',
    })
  }
}

function openSocket(url: string, protocol: string, tls: ConnectionOptions = {}): PlatformSocket {
  let lastError = ''
  let reset = (): void => {}
  /** A reset discards unsent data, which would otherwise arrive once the network recovers. */
  const resetBy = (tcp: Tcp): void => {
    reset = () => void tcp.resetAndDestroy()
  }
  let isLookingUp = false
  const lookup = sharedLookup((is) => {
    isLookingUp = is
    if (!is) socket.lookedUp?.()
  })
  const isMasked = !isDirect(url)
  const webSocket = new WebSocket(url, protocol, {
    perMessageDeflate: false,
    // Masking stops proxies from mistaking frames for requests (RFC 6455, 10.3). Without proxies, a zero mask saves
    // that work.
    ...(isMasked ? {} : { generateMask: (mask: Buffer) => void mask.fill(0) }),
    ...(url.startsWith('wss:')
      ? { createConnection: secureConnection(url, tls, lookup, resetBy) }
      : { lookup }),
    finishRequest(request) {
      request.on('socket', (socket) => {
        socket.unref()
        if (!('encrypted' in socket)) resetBy(socket)
      })
      request.end()
    },
  })
  const socket: PlatformSocket = {
    received: () => {},
    closed: () => {},
    get isLookingUp() {
      return isLookingUp
    },
    get isClosing() {
      return webSocket.readyState > webSocket.OPEN
    },
    get unsentBytes() {
      return webSocket.bufferedAmount
    },
    send(pieces) {
      if (webSocket.readyState !== WebSocket.OPEN) return
      const last = pieces.length - 1
      for (const [index, piece] of pieces.entries()) {
        // Masking copies the bytes. Otherwise we must, because a caller that gave up may reuse its buffer before it is
        // sent.
        const bytes = isMasked ? piece : Buffer.from(piece)
        webSocket.send(bytes, { binary: true, fin: index === last })
      }
    },
    close: () => webSocket.close(1000),
    terminate() {
      reset()
      webSocket.terminate()
    },
  }
  let endsMessage = false
  webSocket.on('message', (message: Uint8Array) => {
    endsMessage = true
    socket.received(message)
  })
  // ws must be the first to listen for data. This listener then runs after each chunk has been parsed.
  webSocket.once('upgrade', ({ socket: stream }) =>
    webSocket.once('open', () =>
      stream.on('data', () => {
        if (!endsMessage) socket.receiving?.()
        endsMessage = false
      }),
    ),
  )
  webSocket.on('error', (error: Error & { code?: string }) => {
    const said = isPlaintextAnswer(error) ? 'it does not speak TLS' : error.message
    lastError ||= said || error.code || 'the connection failed'
  })
  webSocket.on('unexpected-response', async (_request, response) => {
    lastError = await reasonOf(response as HttpAnswer)
    webSocket.terminate()
  })
  webSocket.on('close', (code, reason) => socket.closed(code, reason.toString() || lastError))
  return socket
}

const diagnostics = process.getBuiltinModule('node:diagnostics_channel')
const channel = diagnostics.channel('rotunda:call')
const tracing = diagnostics.tracingChannel('rotunda:call')
/** Not every runtime has `hasSubscribers` for all five together. */
const TRACE_EVENTS = [tracing.start, tracing.end, tracing.asyncStart, tracing.asyncEnd, tracing.error]

const { AsyncLocalStorage, AsyncResource } = process.getBuiltinModule('node:async_hooks')

export const nodePlatform: Platform = {
  openSocket: (url, protocol) => openSocket(url, protocol),
  later(ms, work, inBackground = false) {
    // A deadline may have passed already, and Node.js prints a warning for a negative delay.
    const timer = setTimeout(work, Math.max(0, ms))
    if (inBackground) timer.unref()
    return { cancel: () => clearTimeout(timer) }
  },
  afterTurn: (work) => void setImmediate(work),
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  random: () => randomInt(2 ** 32) / 2 ** 32,
  // Workers resolve names themselves.
  fetch: ISOLATES_REQUESTS ? (url, request) => fetch(url, request) : fetchByName,
  isolatesRequests: ISOLATES_REQUESTS,
  asyncContext: new AsyncLocalStorage(),
  captureContext: () => new AsyncResource('rotunda'),
  tracer: {
    get isOn() {
      return TRACE_EVENTS.some((event) => event.hasSubscribers)
    },
    trace: (call, work) => tracing.tracePromise(work, call) as never,
  },
  traced({ op, bucket, key }, outcome, failedAttempts, startMs) {
    if (!channel.hasSubscribers) return
    channel.publish({
      op,
      bucket,
      key,
      ms: performance.now() - startMs,
      outcome: 'reply' in outcome ? 'ok' : 'failure' in outcome ? outcome.failure.code : 'ABORTED',
      attempts: failedAttempts + ('reply' in outcome ? 1 : 0),
    })
  },
}

/**
 * Refuses file paths: Node reads one in `ca` as an empty list, and trusts nothing. The error omits the text, which may
 * be a key.
 */
export function checkTls(tls: ClientTls): void {
  checkOption('tls', tls, typeof tls !== 'string', 'an object: { ca, cert, key }')
  for (const name of ['ca', 'cert', 'key'] as const) {
    const isPath = (pem: unknown): boolean =>
      pem instanceof URL || (typeof pem === 'string' && pem !== '' && !pem.includes('-----BEGIN'))
    if ([tls?.[name]].flat().some(isPath) || Object(tls)[`${name}File`] || Object(tls)[`${name}Path`])
      throw badArgument(`tls.${name} takes the content of a PEM file, not its path: use readFileSync(path)`)
  }
}

/** The platform with custom certificates. A `tls` function is called for each connection, to pick up renewals. */
export function nodePlatformWith(tls: ClientTls | (() => ClientTls)): Platform {
  if (typeof tls !== 'function') checkTls(tls)
  const now = (): ConnectionOptions => {
    const options = typeof tls === 'function' ? tls() : tls
    checkTls(options)
    // A CA that is named is trusted, also without the root above it.
    const all = { ...options, allowPartialTrustChain: Boolean(options?.ca) }
    return { secureContext: nodeTls().createSecureContext(all as SecureContextOptions) }
  }
  // A socket serves all requests, so it does not belong to the one that has caused it.
  const forSocket = bound(nodePlatform, now)
  let agent: Agent | undefined
  return {
    ...nodePlatform,
    openSocket(url, protocol) {
      try {
        return openSocket(url, protocol, forSocket())
      } catch (error) {
        // A mismatched certificate and key fail only this connection. The next may get a valid pair.
        return refusedSocket(`option tls: ${(error as Error).message}`)
      }
    },
    fetch(url, request) {
      if (!url.startsWith('https:')) return fetchByName(url, request)
      agent ??= keepingAgent(forSocket)
      return fetchDirectly(url, request, agent)
    },
    closeIdle() {
      if (agent === undefined) return
      agent.maxFreeSockets = 0
      for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy()
    },
  }
}

/** An idle connection is closed after this time, or before the time that the node announces, if that is shorter. */
const IDLE_MS = 30_000

/** Keeps connections for later requests. Each new one gets its certificates from `tls`. */
function keepingAgent(tls: () => ConnectionOptions): Agent {
  // A resumed session would show the certificate from before a renewal.
  const agent = new (nodeHttps().Agent)({ keepAlive: true, timeout: IDLE_MS, maxCachedSessions: 0 })
  const create = agent.createConnection.bind(agent)
  agent.createConnection = (options, done) => create({ ...options, ...tls() }, done)
  return agent
}

/** A request without an answer after this time may be waiting for a name server. */
const PROBE_MS = 250

/** The global `fetch`, which programs trace and configure, unless it would wait for a name server at each connection. */
async function fetchByName(url: string, request: RequestInit): Promise<Response> {
  const { hostname } = new URL(url)
  if (isIP(hostname) || hostname.startsWith('[')) return fetch(url, request)
  if (isSlowName(hostname)) {
    probeName(hostname)
    return fetchDirectly(url, request)
  }
  const probe = setTimeout(() => probeName(hostname), PROBE_MS)
  probe.unref?.()
  try {
    return await fetch(url, request)
  } finally {
    if (!request.signal?.aborted) clearTimeout(probe)
  }
}

/** A minimal `fetch`, because the global one takes neither certificates nor a look-up. */
async function fetchDirectly(
  url: string,
  { method = 'GET', headers, body, signal }: RequestInit,
  agent?: Agent,
): Promise<Response> {
  const { request } = url.startsWith('https:') ? nodeHttps() : process.getBuiltinModule('node:http')
  const answer = await new Promise<HttpAnswer>((resolve, reject) => {
    const sent = request(url, {
      ...{ method, agent, lookup: sharedLookup() },
      headers: Object.fromEntries(new Headers(headers)),
      ...(signal && { signal }),
    })
    sent.once('error', reject).once('response', (response) => {
      // The node may have refused the connection's certificate, and the next connection may have a renewed one.
      if (response.statusCode === 401) sent.shouldKeepAlive = false
      resolve(response)
    })
    sent.end(body ?? undefined)
  })
  const { statusCode: status = 0, headersDistinct } = answer
  const all = Object.entries(headersDistinct).flatMap(([name, values = []]) =>
    values.map((value): [string, string] => [name, value]),
  )
  const isLong = Number(headersDistinct['content-length']?.[0]) > LONG_BODY_BYTES
  if (isLong || headersDistinct['content-type']?.[0]?.startsWith('text/event-stream'))
    return new Response(answer, { status, headers: all })
  const parts: Uint8Array[] = []
  for await (const part of answer) parts.push(part)
  return new Response(parts.length === 0 ? null : Buffer.concat(parts), { status, headers: all })
}
