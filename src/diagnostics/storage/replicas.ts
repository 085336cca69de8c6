/** Formats the response of `GET /v1/explain/BUCKET/KEY`: what each replica of a key holds. */
import { bytesText } from '../amounts.js'

export interface Version {
  readonly dot: { readonly actor: string; readonly counter: number }
  readonly writtenAt: string
  readonly expiresAt?: string
  /** Tombstones have no content type and no size. */
  readonly contentType?: string
  readonly valueBytes?: number
  /** Of an atomic key; `lettered` adds it. */
  readonly number?: number
}

export interface Replica {
  readonly name: string
  readonly answer: string
  readonly tookMs: number | null
  readonly reason: string | null
  readonly hint: boolean
  readonly versions: readonly Version[]
  readonly tombstones: readonly Version[]
  readonly atomic?: { readonly version?: number }
}

export interface Explained {
  readonly group?: string
  readonly partition: number
  readonly preferenceList: readonly {
    readonly name: string
    readonly zone?: string
    readonly owner: boolean
  }[]
  readonly replicas: readonly Replica[]
}

interface Lettered {
  readonly letter: string
  readonly version: Version
}

/** Versions get letters, so that one sees which nodes hold the same. */
export function lettered(replicas: readonly Replica[]): {
  readonly versions: readonly Lettered[]
  /** For each replica the letters of what it holds. */
  readonly held: readonly (readonly string[])[]
} {
  const letters = new Map<string, Lettered>()
  const held = replicas.map(({ versions, tombstones, atomic }) =>
    [...versions, ...tombstones].map((stored) => {
      const number = atomic?.version
      const version = number === undefined ? stored : { ...stored, number }
      // Replicas may have accepted one version of an atomic key under different dots.
      const write = number ?? `${version.dot.actor} ${version.dot.counter}`
      // A replica that missed a touch holds the same dot with an earlier expiry.
      const name = `${write} ${version.expiresAt}`
      const known = letters.get(name) ?? { letter: letterOf(letters.size), version }
      letters.set(name, known)
      return known.letter
    }),
  )
  return { versions: [...letters.values()], held: held.map((letters) => letters.sort()) }
}

function letterOf(index: number): string {
  const letter = String.fromCharCode(65 + (index % 26))
  return index < 26 ? letter : `${letter}${Math.floor(index / 26)}`
}

export function answerText({ answer, reason }: Replica): string {
  if (answer === 'missing') return 'nothing'
  return `no answer: ${reason ?? answer}`
}

/** An ISO 8601 time in UTC, to the second. */
export function timeText(iso: string): string {
  return `${iso.slice(0, 19).replace('T', ' ')} UTC`
}

/** When a value was written, and when it expires. Replicas still hold it for a while after that. */
export function lifeText({ writtenAt, expiresAt }: Pick<Version, 'writtenAt' | 'expiresAt'>): string {
  return `written ${timeText(writtenAt)}${expiresAt === undefined ? '' : `, expires ${timeText(expiresAt)}`}`
}

export function versionText(version: Version): string {
  const { writtenAt, contentType, valueBytes, number } = version
  const named = number === undefined ? '' : `version ${number}, `
  if (valueBytes === undefined) return `${named}deleted, ${timeText(writtenAt)}`
  return `${named}${bytesText(valueBytes)}, ${contentType ?? ''}, ${lifeText(version)}`
}

/** A sentence on whether the replicas agree. */
export function verdict(replicas: readonly Replica[], held: readonly (readonly string[])[]): string {
  const told = held.filter((_, index) => ['ok', 'missing'].includes(replicas[index]!.answer))
  const isAlike = new Set(told.map((letters) => letters.join())).size <= 1
  if (!isAlike) return 'They differ: the next read of the key repairs that, or anti-entropy does.'
  if (told.length < replicas.length) return 'Those that answer hold the same.'
  return told.every((letters) => letters.length === 0) ? 'No replica holds it.' : 'All hold the same.'
}
