/** `--nest`: fields such as `address.city` become nested objects. */
import { type Member, objectOf } from '../../../../common/encoding/json-scan.js'
import { limits } from '../../../../common/limits.js'
import { InvalidEntry } from '../entry.js'
import { pathOf } from './notes.js'
import { quoted } from './record.js'

type Tree = Map<string, Tree | string>

/** Throws InvalidEntry for `address` beside `address.city`. */
export function nested(members: readonly Member[]): string {
  const root: Tree = new Map()
  for (const [name, json] of members) {
    const path = pathOf(name)
    if (path.length > limits.documentDepth)
      throw new InvalidEntry(`${quoted(name)} has too many dots for --nest`)
    let tree = root
    for (const [at, step] of path.entries()) {
      const [there, isLast] = [tree.get(step), at === path.length - 1]
      if (there !== undefined && (isLast || typeof there === 'string'))
        throw new InvalidEntry(
          `--nest gives ${quoted(path.slice(0, at + 1).join('.'))} both a value and fields: rename one`,
        )
      const next = isLast ? json : (there ?? new Map())
      tree.set(step, next)
      if (typeof next !== 'string') tree = next
    }
  }
  return textOf(root)
}

function textOf(tree: Tree | string): string {
  return typeof tree === 'string' ? tree : objectOf([...tree].map(([name, inner]) => [name, textOf(inner)]))
}
