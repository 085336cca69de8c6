/**
 * The command's API token, trusted CAs and client certificate. They are module state, since a process runs one
 * command. No flag takes a bare token, because other users of the host can see arguments.
 */

import { X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { UsageError } from '../../config/errors.js'
import { readSettingFile } from '../../config/setting-file.js'
import { readTextFile, TextFileError } from '../../io/text-file.js'
import { pemCertificates } from '../../io/x509.js'
import { statOf } from '../closed-pipe.js'
import { printError, shellWord } from '../terminal.js'

export const TOKEN_VARIABLE = 'ROTUNDA_TOKEN'
const MAX_FILE_BYTES = 16 * 1024

let token: string | undefined
/** The same credentials as options of curl. What only a connection string holds is left for the user to fill in. */
const forCurl = { ca: '', certificate: '', token: '' }

/** Reads the token from the file, or else the environment. Throws UsageError, which never quotes it. */
export function useToken(path: string | undefined, ofVariable: string | undefined, isOfString = false): void {
  const text = path === undefined ? ofVariable : readSettingFile('--token-file', path, MAX_FILE_BYTES)
  const found = text?.trim()
  if (found === undefined || (found === '' && path === undefined)) return
  const origin = path === undefined ? TOKEN_VARIABLE : `--token-file: the file ${path}`
  // Its token is for the cluster that it names, which need not be this one.
  if (found.includes('/token=rotunda_'))
    throw new UsageError(`${origin} holds a connection string, which belongs in ROTUNDA_URL`)
  if (!/^[!-~]+$/.test(found)) throw new UsageError(`${origin} must hold one API token and nothing else`)
  token = found
  const word = path === undefined ? `$${TOKEN_VARIABLE}` : `$(cat ${shellWord(path)})`
  forCurl.token = ` -H "Authorization: Bearer ${isOfString ? 'TOKEN' : word}"`
  if (path !== undefined && isReadableByAll(path))
    printError(`others may read the token file ${path}; run: chmod 600 ${path}`)
}

/** A group may read a token, as it may read the secret. Modes say nothing about pipes, or on Windows. */
export function isReadableByAll(pathOrDescriptor: string | number): boolean {
  const file = statOf(pathOrDescriptor)
  return process.platform !== 'win32' && file.isFile() && (file.mode & 0o004n) !== 0n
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

/** A system's whole CA bundle is about 250 KB. */
const MAX_PEM_BYTES = 4 * 1024 * 1024

interface ClientCertificate {
  readonly cert: string
  readonly key: string
}

let authorities: string | undefined
let isCaOfString = false
let clientCertificate: ClientCertificate | undefined

/** Trusts only the CAs in this file. Throws UsageError if it has no certificate. */
export function useCa(path: string): void {
  try {
    const text = pemCertificates(readTextFile(path, MAX_PEM_BYTES)).join('')
    // OpenSSL silently skips what it cannot parse, and would then trust no server.
    new X509Certificate(text)
    useCaText(text)
    forCurl.ca = ` --cacert ${shellWord(path)}`
  } catch (error) {
    const why = error instanceof TextFileError ? error.message : 'holds no certificate in PEM'
    throw new UsageError(`--ca: the file ${path} ${why}`)
  }
}

export function useCaText(pem: string): void {
  authorities = pem
  isCaOfString = false
}

export function useCaOfString(pem: string): void {
  authorities = pem
  isCaOfString = true
  forCurl.ca = ' --cacert CA_FILE'
}

export function hasCaOfString(): boolean {
  return isCaOfString
}

/** Throws UsageError unless the files hold a certificate and its key. */
export function useClientCertificate(certPath: string | undefined, keyPath = certPath): void {
  if (certPath === undefined || keyPath === undefined)
    throw new UsageError('--key needs --cert FILE, the certificate to which the key belongs')
  const pair = {
    cert: readSettingFile('--cert', certPath, MAX_PEM_BYTES),
    key: readSettingFile('--key', keyPath, MAX_PEM_BYTES),
  }
  if (!/PRIVATE KEY-----/.test(pair.key))
    throw new UsageError(
      `the file ${keyPath} holds no key in PEM: name the certificate's key with --key FILE`,
    )
  try {
    createSecureContext(pair)
  } catch (error) {
    const why = (error as Error).message.replace(/^.*:/, '')
    throw new UsageError(`--cert ${certPath} and --key ${keyPath} are not a certificate and its key (${why})`)
  }
  clientCertificate = pair
  forCurl.certificate = ` --cert ${shellWord(certPath)} --key ${shellWord(keyPath)}`
}

/** For a command that the user is to run: each option with a space before it. It quotes no secret. */
export function curlOptions(): string {
  return Object.values(forCurl).join('')
}

export function tlsOptions(): { readonly ca?: string } & Partial<ClientCertificate> {
  return { ...(authorities !== undefined && { ca: authorities }), ...clientCertificate }
}
