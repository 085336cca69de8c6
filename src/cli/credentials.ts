/** The API token that this command shows to nodes: one command is one process. No flag takes a token itself, since others on the machine see what a command is called with. */
import { type Stats, statSync } from 'node:fs'
import { readTextFile, TextFileError } from '../io/text-file.js'
import { complain } from './terminal.js'
import { UsageError } from './usage-error.js'

export const TOKEN_VARIABLE = 'ROTUNDA_TOKEN'
const LONGEST_FILE_BYTES = 16 * 1024

let token: string | undefined

/** Of the file, if one was named, else of the environment. Throws UsageError, which never shows what was found. */
export function useToken(path: string | undefined, env: NodeJS.ProcessEnv = process.env): void {
  const text = path === undefined ? env[TOKEN_VARIABLE] : textOf(path)
  const found = text?.trim()
  if (found === undefined || (found === '' && path === undefined)) return
  if (!/^[!-~]+$/.test(found)) {
    const origin = path === undefined ? TOKEN_VARIABLE : `--token-file: the file ${path}`
    throw new UsageError(`${origin} is to hold one API token and nothing else`)
  }
  token = found
  if (path !== undefined && isReadableByAll(statSync(path)))
    complain(`others may read the token file ${path}; run: chmod 600 ${path}`)
}

/** A group may read a token, as it may read the secret. Modes say nothing about pipes, or on Windows. */
export function isReadableByAll(file: Stats): boolean {
  return process.platform !== 'win32' && file.isFile() && (file.mode & 0o004) !== 0
}

function textOf(path: string): string {
  try {
    return readTextFile(path, LONGEST_FILE_BYTES)
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    throw new UsageError(`--token-file: the file ${path} ${error.message}`)
  }
}

export function hasToken(): boolean {
  return token !== undefined
}

/** For the client library. */
export function tokenShown(): { readonly token?: string } {
  return token === undefined ? {} : { token }
}

/** For the headers of a request. */
export function credentials(): { readonly Authorization?: string } {
  return token === undefined ? {} : { Authorization: `Bearer ${token}` }
}
