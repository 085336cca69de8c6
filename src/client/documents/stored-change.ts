/**
 * Turns the result of a checked change back into operators, so that it still merges with concurrent ones:
 *
 *     given     increment { credits: -1 }
 *     stored    { name: 'Ann' }  →  { name: 'Ann', credits: 99 }
 *     sent      defaults { credits: 100 }, increment { credits: -1 }
 */
import { byShownOrder } from '../../common/values/member-order.js'
import type { ChangeResult, Step } from '../schemas/change-edit.js'
import { differingNames, type Fields, fieldOf, fingerprint, isFields, isSame } from '../schemas/trees.js'
import { put } from './operators.js'

/** JSON as a node shows it: with sorted fields, except within the elements of an array that was set. */
export function shownText(value: unknown, isMember = false): string {
  if (isMember && Array.isArray(value)) return `[${value.map((one) => shownText(one, true))}]`
  if (!isFields(value)) return JSON.stringify(value)
  const names = Object.keys(value).sort()
  return `{${names.map((name) => `${JSON.stringify(name)}:${shownText(value[name], isMember)}`)}}`
}

function without(elements: readonly unknown[], others: readonly unknown[]): unknown[] {
  const prints = new Set(others.map(fingerprint))
  return elements.filter((element) => !prints.has(fingerprint(element)))
}

/** A node shows added members sorted, after the other elements. Which ones were added is a guess, and the digest tests it. */
function withMembers(array: unknown[], added: readonly unknown[]): unknown[] {
  const textAt = (at: number) => shownText(array[at], true)
  let start = array.length
  while (start > 0 && (start === array.length || byShownOrder(textAt(start - 1), textAt(start)) < 0)) start--
  // A few elements are often in order by chance.
  if (start > 0 && array.length - start === 1) start++
  const members = [...array.slice(start), ...added].map((member) => shownText(member, true))
  return [...array.slice(0, start), ...JSON.parse(`[${members.sort(byShownOrder)}]`)]
}

/** Also puts the arrays of `stored` in the order in which a node will most likely show them. */
export function storedChange(before: Fields, { stored, steps }: ChangeResult): Fields {
  const change: Fields = {}
  const visit = (old: unknown, now: unknown, path: string[], own: readonly Step[], isOpen: boolean): void => {
    const write = (operator: string, value: unknown) => put(change, [...operator.split('.'), ...path], value)
    const here = own.filter((step) => step.path.length === path.length)
    const [isReplaced, isSet] = ['replace', 'set'].map((name) => here.some((step) => step.operator === name))
    const isMissing = old === undefined && isOpen
    const [last] = here.slice(-1)
    if (own.length === 0 && isSame(old, now)) return
    if (now === undefined) return old !== undefined || isSet ? write('set', null) : undefined
    if (isReplaced) return write('replace', now)
    if (own.length === 0 && isMissing) return write('update.defaults', now)
    if (isFields(now)) {
      if (!isFields(old) || isSet) write('set', {})
      const inner = new Map<string | undefined, Step[]>()
      for (const step of own)
        if (!inner.get(step.path[path.length])?.push(step)) inner.set(step.path[path.length], [step])
      for (const name of new Set([...differingNames(old, now), ...inner.keys()]))
        if (name !== undefined)
          visit(
            fieldOf(old, name),
            fieldOf(now, name),
            [...path, name],
            inner.get(name) ?? [],
            isMissing || isFields(old),
          )
      return
    }
    if (!isSet && last?.sum !== undefined && typeof now === 'number') {
      const amount = last.sum === now ? (last.argument as number) : now - Number(old)
      const start = isMissing ? now - amount : (old ?? 0)
      if (typeof start === 'number' && start + amount === now) {
        if (isMissing && start !== 0) write('update.defaults', start)
        return write('increment', amount)
      }
    }
    if (!isSet && last && Array.isArray(now)) {
      const start = isMissing ? now.slice(0, now.length - (last.added ?? 0)) : (old ?? [])
      const from = Array.isArray(start) ? start : [start]
      const [removed, added] = [without(from, now), without(now, from)]
      const kept = without(from, removed)
      // Operators cannot say that an element is there twice, or move one.
      if (from === start && isSame([...kept, ...added], now)) {
        if (isMissing && (from.length > 0 || last.operator !== 'add')) write('update.defaults', from)
        if (here[0]!.operator === 'remove' || removed.length > 0) write('remove', removed)
        // A member that is added again outlasts a concurrent removal.
        const again = without(last.found ?? [], without(last.found ?? [], now))
        if (last.operator === 'add' || added.length > 0) write('add', [...again, ...added])
        return added.length > 0 ? put(stored, path, withMembers(kept, added)) : undefined
      }
    }
    write(now === null ? 'update.to' : 'set', now)
  }
  visit(before, stored, [], steps, true)
  return change
}
