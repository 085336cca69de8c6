/** The top of the dashboard: the cluster's health, with a remedy for each problem. */
import type { Finding } from '../diagnostics/finding.js'
import type { Snapshot } from './cluster-state.js'
import { type Child, html } from './dom.js'
import { type Severity, verdictOf } from './verdict.js'

const SIGNS = { well: '✓', soon: '!', now: '!' } as const
const URGENCY = { now: 'Now', soon: 'Soon', later: 'Later' } as const

export function healthPanel({ cluster, ring, findings, look }: Snapshot): Child[] {
  const { mood, sentence: text, remedy, meaning, others } = verdictOf(cluster, ring, findings, look)
  return [
    sentence({
      mood,
      sentence: text,
      meaning: [remedy !== undefined && html('strong', {}, remedy), meaning],
    }),
    others.length > 0 && html('ul', { class: 'findings' }, others.map(line)),
  ]
}

interface Sentence {
  readonly mood: Severity
  readonly sentence: string
  readonly meaning: readonly Child[]
}

export function sentence({ mood, sentence: text, meaning }: Sentence): Node {
  return html(
    'div',
    { class: `verdict is-${mood}` },
    html('span', { class: 'seal', 'aria-hidden': 'true' }, SIGNS[mood]),
    html('div', {}, html('h1', {}, text), html('p', {}, meaning)),
  )
}

function line({ urgency, problem, remedy }: Finding): Node {
  return html(
    'li',
    { class: `is-${urgency}` },
    html('b', { class: 'urgency' }, URGENCY[urgency]),
    html('div', {}, html('strong', {}, problem), html('p', {}, remedy)),
  )
}
