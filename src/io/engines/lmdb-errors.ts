import { getSystemErrorName } from 'node:util'
import { EngineError, type EngineErrorKind } from '../../ports/engine.js'
import { fileError } from '../files.js'

/** LMDB's own codes (lmdb.h); all others are the system's. */
const CODES: Readonly<Record<number, EngineErrorKind>> = {
  [-30797]: 'corrupt',
  [-30796]: 'corrupt',
  /** No file of LMDB's. */
  [-30793]: 'corrupt',
  /** Made by another version of LMDB. */
  [-30794]: 'unavailable',
}

/** What LMDB has thrown. Never throws. */
export function lmdbError(cause: unknown): EngineError {
  if (cause instanceof EngineError) return cause
  const { code, message = String(cause) } = cause as { code?: unknown; message?: string }
  if (typeof code !== 'number' || code <= 0)
    return new EngineError(CODES[Number(code)] ?? 'unknown', message, { cause })
  return fileError(Object.assign(new Error(message), { code: systemName(code) }))
}

/** What the promise of a commit was rejected with: the reason comes after it, and would end the process if nobody took it. */
export async function commitError(cause: unknown): Promise<EngineError> {
  const { commitError: reason } = cause as { commitError?: Promise<never> }
  return reason === undefined ? lmdbError(cause) : reason.catch(lmdbError)
}

function systemName(code: number): string {
  try {
    return getSystemErrorName(-code)
  } catch {
    return String(code)
  }
}
