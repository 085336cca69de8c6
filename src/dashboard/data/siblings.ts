/** Shows where a long sibling differs from another, since their beginnings often look the same. */
import { escaped, INVISIBLE } from '../../common/encoding/json-scan.js'
import { type Child, html } from '../dom.js'
import { type Difference, differences } from './differences.js'
import type { Version } from './keys.js'
import { cached, shownValue, wholeText } from './value-text.js'

const SHOWN_DIFFERENCES = 5
/** Smaller values can be compared at a glance. */
const SHORT_LETTERS = 200
const SHORT_LINES = 8

/** One more than are shown, if there are that many. */
const firstDifferences = cached((own: Version) =>
  cached((other: Version) => {
    const first: Difference[] = []
    for (const one of differences(wholeText(own)!, wholeText(other)!))
      if (first.push(one) > SHOWN_DIFFERENCES) break
    return first
  }),
)

function isLong(version: Version): boolean {
  const { text } = shownValue(version)
  return text.length > SHORT_LETTERS || text.split('\n').length > SHORT_LINES
}

/** `name` is that of the other sibling. */
export function comparison(own: Version, other: Version, name: string): Child {
  if (!isLong(own) && !isLong(other)) return undefined
  const same = html('small', {}, `It shows the same value as ${name}.`)
  if ([own, other].some((version) => shownValue(version).kind === 'bytes')) {
    const longer = own.value.length < other.value.length ? other : own
    const at = longer.value.findIndex((_, index) => own.value[index] !== other.value[index])
    return at < 0 ? same : html('small', {}, `It differs from ${name} from byte ${at + 1} on.`)
  }
  const found = firstDifferences(own)(other)
  if (found.length === 0) return same
  const row = ({ line, before, own, other, after }: Difference) => {
    const marked = own === '' ? html('del', {}, shown(other)) : html('mark', {}, shown(own))
    return html(
      'li',
      {},
      html('small', {}, `Line ${line}`),
      html('code', {}, shown(before), marked, shown(after)),
    )
  }
  return html(
    'div',
    { class: 'differences' },
    html(
      'small',
      {},
      `Where it differs from ${name}${found.length > SHOWN_DIFFERENCES ? ', among other places' : ''}:`,
    ),
    html('ul', {}, found.slice(0, SHOWN_DIFFERENCES).map(row)),
  )
}

function shown(text: string): string {
  return text.replace(INVISIBLE, escaped).replaceAll('\r', '␍').replace(/\n$/, '␊')
}
