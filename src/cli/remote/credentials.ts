/** The API token that this command shows to nodes: one command is one process. No flag takes a token itself, since others on the machine see what a command is called with. */

import { X509Certificate } from 'node:crypto'
import { type Stats, statSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import { readTextFile, TextFileError } from '../../io/text-file.js'
import { UsageError } from '../errors.js'
import { printError } from '../terminal.js'

export const TOKEN_VARIABLE = 'ROTUNDA_TOKEN'
const MAX_FILE_BYTES = 16 * 1024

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
    printError(`others may read the token file ${path}; run: chmod 600 ${path}`)
}

/** A group may read a token, as it may read the secret. Modes say nothing about pipes, or on Windows. */
export function isReadableByAll(file: Stats): boolean {
  return process.platform !== 'win32' && file.isFile() && (file.mode & 0o004) !== 0
}

function textOf(path: string): string {
  try {
    return readTextFile(path, MAX_FILE_BYTES)
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    throw new UsageError(`--token-file: the file ${path} ${error.message}`)
  }
}

export function hasToken(): boolean {
  return token !== undefined
}

/** For the client library. */
export function tokenOption(): { readonly token?: string } {
  return token === undefined ? {} : { token }
}

/** For the headers of a request. */
export function credentials(): { readonly Authorization?: string } {
  return token === undefined ? {} : { Authorization: `Bearer ${token}` }
}

/** By TLS: whose certificates this command trusts, where --ca says it, and which one it shows. One command is one process. */

/** All authorities of a system take a quarter of a megabyte. */
const MAX_PEM_BYTES = 4 * 1024 * 1024

interface ClientCertificate {
  readonly cert: string
  readonly key: string
}

let authorities: string | undefined
let clientCertificate: ClientCertificate | undefined

/** Throws UsageError where the file holds no certificate. */
export function useCa(path: string): void {
  try {
    const text = readTextFile(path, MAX_PEM_BYTES)
    // What OpenSSL cannot read it leaves out without a word, and then nobody is trusted.
    new X509Certificate(text)
    authorities = text
  } catch (error) {
    const why = error instanceof TextFileError ? error.message : 'holds no certificate in PEM'
    throw new UsageError(`--ca: the file ${path} ${why}`)
  }
}

/** Throws UsageError where the two are no certificate with its key. */
export function useClientCertificate(certPath: string | undefined, keyPath = certPath): void {
  if (certPath === undefined || keyPath === undefined)
    throw new UsageError('--key needs --cert FILE, the certificate to which the key belongs')
  const pair = { cert: readPemFile('--cert', certPath), key: readPemFile('--key', keyPath) }
  if (!/PRIVATE KEY-----/.test(pair.key))
    throw new UsageError(
      `the file ${keyPath} holds no key in PEM: name the certificate's key with --key FILE`,
    )
  try {
    createSecureContext(pair)
  } catch (error) {
    const why = (error as Error).message.replace(/^.*:/, '')
    throw new UsageError(`--cert ${certPath} and --key ${keyPath} are no certificate with its key (${why})`)
  }
  clientCertificate = pair
}

function readPemFile(flag: string, path: string): string {
  try {
    return readTextFile(path, MAX_PEM_BYTES)
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    throw new UsageError(`${flag}: the file ${path} ${error.message}`)
  }
}

/** For the options of a request by TLS. */
export function tlsOptions(): { readonly ca?: string } & Partial<ClientCertificate> {
  return { ...(authorities !== undefined && { ca: authorities }), ...clientCertificate }
}
