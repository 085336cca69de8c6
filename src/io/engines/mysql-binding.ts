import type { Socket } from 'node:net'
import { EngineError } from '../../ports/engine.js'

/** The part of npm `mysql2` that we call. Only src/io/engines/mysql-session.ts does. */

export interface MysqlOptions {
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

export interface MysqlConnection {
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
