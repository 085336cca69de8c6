/** The operators of a change as a list of fields, and the paths to such fields. */
import { setField } from '../../common/values/realms.js'
import { RotundaError } from '../errors.js'
import { type Fields, fieldOf, isFields } from '../schemas/trees.js'
import { OPERATORS, type Operator } from './document-change.js'

export interface Leaf {
  readonly operator: Operator
  readonly path: readonly string[]
  /** An object only in `replace`, or if it is empty. */
  readonly argument: unknown
}

/** In the order in which they are applied. */
export function leavesOf(change: Fields): Leaf[] {
  const below = (operator: Operator, mirror: unknown, above: string[]): Leaf[] =>
    Object.entries(mirror ?? {}).flatMap(([name, argument]) => {
      const path = [...above, name]
      if (argument === undefined) return []
      const inner = operator !== 'replace' && isFields(argument) ? below(operator, argument, path) : []
      return inner.length > 0 ? inner : [{ operator, path, argument }]
    })
  return OPERATORS.flatMap((operator) => below(operator, change[operator], []))
}

/** Throws BAD_PARAM, as a node would. */
export function checkOperands(change: Fields): void {
  for (const { operator, path, argument } of leavesOf(change)) {
    const fits = operator === 'increment' ? typeof argument === 'number' : Array.isArray(argument)
    if (fits || operator === 'replace' || operator === 'set' || isFields(argument)) continue
    const message = `${operator} takes ${operator === 'increment' ? 'a number' : 'an array'} for ${path.join('.')}; nothing was written`
    throw new RotundaError({ code: 'BAD_PARAM', message })
  }
}

export function valueAt(value: unknown, path: readonly string[]): unknown {
  return path.reduce(fieldOf, value)
}

/** Writes in place, and makes the objects on the way. Undefined removes the field. */
export function put(object: Fields, [name, ...rest]: readonly string[], leaf: unknown): undefined {
  const old = fieldOf(object, name!)
  const value = rest.length === 0 ? leaf : isFields(old) ? old : {}
  if (value === undefined) delete object[name!]
  else setField(object, name!, value)
  if (rest.length > 0) put(value as Fields, rest, leaf)
}
