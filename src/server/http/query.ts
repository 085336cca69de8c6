/** Reads the query of a URL. An unknown or repeated parameter is a 400, so that a typo is never ignored. */

import { badParameter, type Parameter, quoted, type Texts } from '../parameter.js'
import type { Target } from './url.js'

export type ParameterTable = Readonly<Record<string, Parameter<unknown>>>
export type ValuesOf<Known extends ParameterTable> = {
  readonly [Name in keyof Known]: Known[Name] extends Parameter<infer Value> ? Value : never
}

const NO_TEXTS: Texts = new Map()

/** The parameters that a route takes. */
export class Query<Known extends ParameterTable = ParameterTable> {
  readonly parameters: Known
  readonly #names: readonly string[]
  /** The defaults, cached because most requests have no parameters. */
  #ofNone: ValuesOf<Known> | undefined

  constructor(parameters: Known) {
    this.parameters = parameters
    this.#names = Object.keys(parameters)
  }

  /** Throws BAD_PARAM. */
  read(target: Target): ValuesOf<Known> {
    if (target.pathEnd < target.url.length - 1) return this.#valuesIn(this.#textsIn(target), target.base64)
    this.#ofNone ??= this.#valuesIn(NO_TEXTS, false)
    return this.#ofNone
  }

  #textsIn({ url, pathEnd }: Target): Texts {
    const texts = new Map<string, string>()
    for (let at = pathEnd + 1, end = 0; at < url.length; at = end + 1) {
      end = url.indexOf('&', at)
      if (end === -1) end = url.length
      if (end === at) continue
      const equals = url.indexOf('=', at)
      const nameEnd = equals === -1 || equals > end ? end : equals
      const name = this.#names.find((known) => known.length === nameEnd - at && url.startsWith(known, at))
      if (name === undefined) {
        const names = this.#names.join(', ') || 'none'
        throw badParameter(`Unknown parameter ${quoted(url.slice(at, nameEnd))}; this request takes ${names}`)
      }
      const [before, text] = [texts.get(name), url.slice(nameEnd + 1, end)]
      if (before !== undefined && !this.parameters[name]!.repeats)
        throw badParameter(`The parameter ${name} is given twice`)
      texts.set(name, before === undefined ? text : `${before},${text}`)
    }
    return texts
  }

  #valuesIn(texts: Texts, isBase64: boolean): ValuesOf<Known> {
    const values: Record<string, unknown> = {}
    for (const name of this.#names)
      values[name] = this.parameters[name]!.read(texts.get(name), name, texts, isBase64)
    return values as ValuesOf<Known>
  }
}
