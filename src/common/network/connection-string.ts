/**
 * A connection string: all that an application needs to reach its cluster, in one word.
 *
 *     rotunda://10.0.0.1:7400+10.0.0.2:7400/ca=MIIB…/token=rotunda_…
 *
 * It has no character that a shell, YAML, a crontab or a .env file would interpret, and no comma, at which programs
 * split their URLs. The token comes last and has a fixed length, so a string that was cut off is always refused. It
 * never becomes one that trusts other CAs.
 */

export interface ConnectionString {
  /** Origins, all https or all http. */
  readonly urls: readonly string[]
  /** The only CAs to trust, in PEM. Undefined: those that the runtime trusts. */
  readonly ca: string | undefined
  readonly token: string
}

/** Also true for a damaged one, whose token must be neither shown nor sent as a part of a URL. */
export function isConnectionString(text: string): boolean {
  return /rotunda(\+\w*)?:\/\/|=rotunda_|_[\w-]{43}$/.test(text)
}

/** For messages that quote what the user has typed, which may be a string in the wrong place. */
export function hideTokens(text: string): string {
  return text.replace(/(?<==rotunda_)[^\s"']+|(?<=rotunda_)[\w-]{43}(?![\w-])/g, '…')
}

const FORM = /^rotunda(\+http)?:\/\/([^/]*)((?:\/ca=[\w-]*)*)\/token=(rotunda_[\w-]{43})$/
/** The port is never left out, so IPv6 needs no brackets, which shells expand. */
const ADDRESS = /^(?:([\w.-]+)|([\da-f:.]+)|\[([\da-f:.]+)\]):([1-9]\d*)$/i

/** Returns what is wrong with a text that is none, as a predicate that quotes nothing of it. */
export function parseConnectionString(given: string): ConnectionString | string {
  const text = given.trim()
  if (!/^rotunda(\+http)?:\/\//.test(text))
    return 'must begin with rotunda://; check for quotes, and copy all of it'
  if (/\s/.test(text)) return 'has a space or a line break in it'
  const [, isPlain, addresses, cas, token] = FORM.exec(text) ?? []
  if (token === undefined) return 'is cut off or damaged: it must end with /token=rotunda_ and 43 characters'
  const urls = addresses!.split('+').map((address) => urlOf(isPlain ? 'http' : 'https', address))
  if (!urls.every((url) => url !== undefined)) return 'must name its nodes as HOST:PORT, joined by +'
  const pems = cas!.split('/ca=').slice(1).map(pemOf)
  if (pems.includes(undefined)) return 'has a damaged CA'
  if (isPlain && pems.length > 0) return 'has a CA, but begins with rotunda+http://, which uses no TLS'
  return { urls, ca: pems.join('') || undefined, token }
}

function urlOf(scheme: string, address: string): string | undefined {
  const [, name, bare, bracketed, port] = ADDRESS.exec(address) ?? []
  const url = `${scheme}://${name ?? `[${bare ?? bracketed}]`}:${port}`
  return URL.canParse(url) ? new URL(url).origin : undefined
}

/** Undefined unless the text is one whole DER sequence, in base64url. */
function pemOf(text: string): string | undefined {
  if (text.length % 4 === 1) return undefined
  const der = atob(text.replaceAll('-', '+').replaceAll('_', '/'))
  const [tag, form, high = 0, low = 0] = Array.from(der.slice(0, 4), (byte) => byte.charCodeAt(0))
  const length = form === 0x82 ? 4 + 256 * high + low : form === 0x81 ? 3 + high : undefined
  if (tag !== 0x30 || length !== der.length) return undefined
  const lines = btoa(der).replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`
}

/** Takes only the certificates of `ca`, so a key in the same file stays out. */
export function formatConnectionString({ urls, ca = '', token }: ConnectionString): string {
  const isSecure = urls[0]!.startsWith('https:')
  const addresses = urls.map((url) => {
    const { hostname, port } = new URL(url)
    return `${hostname.replace(/[[\]]/g, '')}:${port || (isSecure ? 443 : 80)}`
  })
  const cas = [...(isSecure ? ca : '').matchAll(/-----BEGIN CERTIFICATE-----([^-]*)-----END/g)].map(
    ([, base64]) => `/ca=${base64!.replace(/[\s=]/g, '').replaceAll('+', '-').replaceAll('/', '_')}`,
  )
  return `rotunda${isSecure ? '' : '+http'}://${addresses.join('+')}${cas.join('')}/token=${token}`
}
