/**
 * One connection to a MySQL server, through npm `mysql2`. A broken session reports its failure once, then rejects
 * every query.
 */

import { createConnection, isIP, type Socket } from 'node:net'
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../common/real-timers.js'
import { EngineError, type EngineErrorKind } from '../../ports/engine.js'

/** The server's address and credentials. */
export interface MysqlServer {
  readonly address: { readonly host: string; readonly port: number } | { readonly socketPath: string }
  readonly user: string
  readonly password: string
  readonly database: string
  /** CA certificates in PEM. If set, TLS is required. */
  readonly authorities?: Buffer | undefined
}

const CONNECT_MS = 10_000
/** The query timeout. */
const ANSWER_MS = 30_000
/** An idle session pings at this interval. After `IDLE_SECONDS` of silence the server ends it and frees its locks. */
const KEEPALIVE_MS = 10_000
const IDLE_SECONDS = 30

const LOOPBACK = /^(127(\.\d+){3}|::1)$/
/** Node's message. mysql2 overwrites the error's code. */
const WRONG_NAME = /does not match certificate's altnames/

function securityOptions(
  { address, authorities }: MysqlServer,
  certifiedName?: string,
): Partial<MysqlOptions> {
  // After each of its restarts MySQL 8 wants the password encrypted with its RSA key. Without TLS the network is trusted anyway.
  if (authorities === undefined) return { allowPublicKeyRetrieval: true }
  const ssl = { ca: authorities, verifyIdentity: true } as const
  if (!('host' in address) || isIP(address.host) === 0) return { ssl }
  // For an IP address mysql2 gives TLS no name. Node then checks the certificate against the socket's `_host`, or else against localhost.
  const socket = createConnection({ ...address, noDelay: true, keepAlive: true })
  return { ssl, stream: Object.assign(socket, { _host: certifiedName ?? address.host }) }
}

export class MysqlSession {
  readonly #connection: MysqlConnection
  readonly #broken: (error: EngineError) => void
  readonly #pending = new Set<(error: EngineError) => void>()
  readonly #keepalive: NodeJS.Timeout
  #failure: EngineError | undefined

  private constructor(connection: MysqlConnection, broken: (error: EngineError) => void) {
    this.#connection = connection
    this.#broken = broken
    connection.on('error', (error) => this.#break(mysqlError(error)))
    this.#keepalive = setInterval(() => void this.#ping(), KEEPALIVE_MS).unref()
  }

  /** Rejects with `unavailable` if the server is unreachable. Calls `broken` if the session ends unexpectedly. */
  static async open(server: MysqlServer, broken: (error: EngineError) => void): Promise<MysqlSession> {
    try {
      return await MysqlSession.#open(server, broken)
    } catch (error) {
      const isLoopback = 'host' in server.address && LOOPBACK.test(server.address.host)
      if (!isLoopback || !WRONG_NAME.test((error as Error).message)) throw error
      // A certificate for localhost is also good at a loopback address.
      return MysqlSession.#open(server, broken, 'localhost').catch((second: Error) => {
        throw WRONG_NAME.test(second.message) ? error : second
      })
    }
  }

  static async #open(
    server: MysqlServer,
    broken: (error: EngineError) => void,
    certifiedName?: string,
  ): Promise<MysqlSession> {
    const { address, user, password, database } = server
    const connect = await loadMysql()
    const options = { ...address, user, password, database, connectTimeout: CONNECT_MS }
    let isOpen = false
    const connection = connect({ ...options, rowsAsArray: true, ...securityOptions(server, certifiedName) })
    const session = new MysqlSession(connection, (error) => isOpen && broken(error))
    try {
      await session.query(
        `SET SESSION wait_timeout = ${IDLE_SECONDS}, autocommit = 1, sql_mode = 'STRICT_ALL_TABLES'`,
      )
      // At other levels the server ignores WITH CONSISTENT SNAPSHOT, and a scan sees parts of later batches.
      await session.query('SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ')
    } catch (cause) {
      session.end()
      const { kind, message } = mysqlError(cause)
      throw new EngineError(kind === 'io' ? 'unavailable' : kind, message, { cause })
    }
    isOpen = true
    return session
  }

  /** Runs a prepared statement. Each SQL text is prepared once. */
  execute(sql: string, parameters: readonly unknown[]): Promise<MysqlRows> {
    return this.#ask((done) => this.#connection.execute(sql, parameters, done))
  }

  query(sql: string): Promise<MysqlRows> {
    return this.#ask((done) => this.#connection.query(sql, done))
  }

  /** Disconnects at once and rejects pending queries. The server finishes them or rolls them back. */
  end(): void {
    this.#fail(new EngineError('closed', 'the session has been ended'))
  }

  [Symbol.dispose](): void {
    this.end()
  }

  #ask(call: (done: (error: Error | null, rows: MysqlRows) => void) => void): Promise<MysqlRows> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    return new Promise((resolve, reject) => {
      const sentence = `MySQL: the server has not answered for ${ANSWER_MS / 1000} s`
      const late = setTimeout(() => this.#break(new EngineError('io', sentence)), ANSWER_MS)
      const refuse = (error: EngineError) => {
        clearTimeout(late)
        this.#pending.delete(refuse)
        reject(error)
      }
      this.#pending.add(refuse)
      call((error, rows) => {
        if (error !== null) return refuse(mysqlError(error))
        clearTimeout(late)
        this.#pending.delete(refuse)
        resolve(rows)
      })
    })
  }

  async #ping(): Promise<void> {
    if (this.#pending.size === 0) await this.query('DO 1').catch(() => {})
  }

  #break(error: EngineError): void {
    if (this.#failure !== undefined) return
    this.#fail(error)
    this.#broken(error)
  }

  #fail(error: EngineError): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    clearInterval(this.#keepalive)
    this.#connection.destroy()
    for (const refuse of [...this.#pending]) refuse(error)
  }
}

/** Numbers of the server's own errors, the same in MySQL and MariaDB. */
const NUMBERS: Readonly<Record<number, EngineErrorKind>> = {
  /** Disk full; the table is full. */
  1021: 'full',
  1114: 'full',
  /** Key file damaged; index corrupted; tablespace gone. */
  1034: 'corrupt',
  1712: 'corrupt',
  1812: 'corrupt',
  /** Too many connections, access denied, unknown database, missing privilege, read-only server. */
  1040: 'unavailable',
  1044: 'unavailable',
  1045: 'unavailable',
  1049: 'unavailable',
  1142: 'unavailable',
  1290: 'unavailable',
  1698: 'unavailable',
}

/** Converts an error of the package or server. One without a server error number is a connection error. Never throws. */
export function mysqlError(cause: unknown): EngineError {
  if (cause instanceof EngineError) return cause
  const { errno, code, message } = cause as { errno?: unknown; code?: string; message?: string }
  const isServers = typeof errno === 'number' && errno >= 1000
  const kind = isServers ? (NUMBERS[errno] ?? 'unknown') : 'io'
  return new EngineError(kind, `MySQL: ${message || code || String(cause)}`, { cause })
}

interface MysqlOptions {
  readonly host?: string
  readonly port?: number
  readonly socketPath?: string
  readonly user: string
  readonly password: string
  readonly database: string
  readonly connectTimeout: number
  readonly rowsAsArray: true
  readonly allowPublicKeyRetrieval?: true
  readonly stream?: Socket
  readonly ssl?: { readonly ca: Buffer; readonly verifyIdentity: true }
}

/** The part of npm `mysql2` that we call. */
interface MysqlConnection {
  /** Prepares the statement, once for each text, and sends the parameters as bytes. */
  execute(sql: string, parameters: readonly unknown[], done: MysqlAnswer): void
  query(sql: string, done: MysqlAnswer): void
  on(event: 'error', listener: (error: Error) => void): void
  destroy(): void
}

/** Rows of a SELECT, each with its columns in order. */
export type MysqlRows = readonly (readonly unknown[])[]
type MysqlAnswer = (error: Error | null, rows: MysqlRows) => void

type Package = { readonly createConnection: (options: MysqlOptions) => MysqlConnection }

/** Throws `unavailable` where the package is not installed. */
export async function loadMysql(): Promise<Package['createConnection']> {
  try {
    const { default: mysql } = (await import('mysql2')) as unknown as { default: Package }
    return mysql.createConnection
  } catch (cause) {
    const isMissing = (cause as NodeJS.ErrnoException).code === 'ERR_MODULE_NOT_FOUND'
    const why = isMissing ? 'is not installed' : `cannot be loaded (${String(cause)})`
    const sentence = `the engine mysql needs the package mysql2, which ${why}; run: npm install mysql2@3`
    throw new EngineError('unavailable', sentence, { cause })
  }
}
