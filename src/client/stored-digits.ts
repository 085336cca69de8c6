/** JSON.parse rounds a long fraction. An update gives those that it has not edited their stored digits again. */
import { STRING_OR_NUMBER } from '../common/encoding/json-scan.js'
import { decoder, encoder } from '../common/encoding/msgpack.js'
import { isLongInteger, jsonText, parseJson } from './codecs.js'
import { fingerprint, isFields, mapFields, partOf } from './schemas/trees.js'

const LONG_NUMBER = /[\d.]{16}/

/** `versions` are the JSON values that were read. */
export function withStoredDigits(versions: readonly Uint8Array[], edited: Uint8Array): Uint8Array {
  const texts = versions.map((bytes) => decoder.decode(bytes)).filter((text) => LONG_NUMBER.test(text))
  if (texts.length === 0) return edited
  const json = decoder.decode(edited)
  let mark = '#0#'
  for (let n = 1; json.includes(mark); n++) mark = `#${n}#`
  const quoted = (token: string) =>
    token[0] !== '"' && LONG_NUMBER.test(token) && `${+token}` !== token && !isLongInteger(token)
      ? `"${mark}${token}"`
      : token
  let value: unknown
  for (const text of texts) {
    const marked = text.replace(STRING_OR_NUMBER, quoted)
    if (marked !== text) value = withMarks(value ?? parseJson(json), parseJson(text), parseJson(marked))
  }
  if (value === undefined) return edited
  return encoder.encode(jsonText(value).replace(new RegExp(`"${mark}([^"]+)"`, 'g'), '$1'))
}

/** An element stands for the stored one that equals it, or else for the one in its place. */
function withMarks(edited: unknown, read: unknown, marked: unknown): unknown {
  const below = (part: unknown, step: string | number) =>
    withMarks(part, partOf(read, step), partOf(marked, step))
  if (isFields(edited)) return mapFields([edited], (name) => below(edited[name], name))
  if (!Array.isArray(edited) || !Array.isArray(read)) return edited === read ? marked : edited
  const places = new Map<string, number[]>()
  for (const [at, print] of read.map((element) => fingerprint(element)).entries())
    if (!places.get(print)?.push(at)) places.set(print, [at])
  return edited.map((element, at) => below(element, places.get(fingerprint(element))?.shift() ?? at))
}
