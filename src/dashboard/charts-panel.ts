/** Charts of this node's request rate and latency over the last minutes. */
import { GOAL_MS } from '../common/status/terms.js'
import { html, svg } from './dom.js'
import { LONGEST_DRAWN_MS, SHOWN_MS, serviceFigures, type Traffic } from './traffic.js'

const [WIDTH, HEIGHT] = [300, 72]

interface Line {
  readonly name: string
  /** The CSS class. It sets a colour, and dashes for colour-blind users. */
  readonly style: 'first' | 'second' | 'failed'
  readonly field: keyof Traffic & `${string}${'PerSecond' | 'Ms'}`
}

interface Chart {
  readonly title: string
  readonly unit: string
  readonly least: number
  readonly text: (value: number | undefined) => string
  readonly lines: readonly Line[]
}

const CHARTS: readonly Chart[] = [
  {
    title: 'Requests a second',
    unit: '',
    least: 10,
    text: rate,
    lines: [
      { name: 'reads', style: 'first', field: 'readsPerSecond' },
      { name: 'writes', style: 'second', field: 'writesPerSecond' },
      { name: 'failed', style: 'failed', field: 'failuresPerSecond' },
    ],
  },
  {
    title: 'Latency',
    unit: ' ms',
    least: 5,
    text: milliseconds,
    lines: [
      { name: 'median', style: 'first', field: 'p50Ms' },
      { name: '99th percentile', style: 'second', field: 'p99Ms' },
    ],
  },
]

/** `nowMs` is by the node's clock. */
export function chartsPanel(traffic: readonly Traffic[], nowMs: number): Node[] {
  const recent = traffic.filter(({ sinceMs }) => sinceMs > nowMs - SHOWN_MS)
  const drawn = recent.filter(({ sinceMs, atMs }) => atMs - sinceMs <= LONGEST_DRAWN_MS)
  const { p999Ms, withinGoal, failed, versions } = serviceFigures(recent)
  return [
    ...CHARTS.map((one) => chart(drawn, nowMs, one)),
    figures('Answers in these 4 minutes', [
      ['99.9 % within', milliseconds(p999Ms), ' ms'],
      [`within ${GOAL_MS} ms`, percent(withinGoal), ' %'],
      ['failed', percent(failed), ' %'],
    ]),
    figures(
      'Versions that reads saw',
      ['one', 'two', 'more'].map((name, at) => [name, percent(versions[at]), ' %']),
    ),
  ]
}

function figures(title: string, all: readonly (readonly [name: string, text: string, unit: string])[]): Node {
  const items = all.map(([name, text, unit]) =>
    html('div', {}, html('dt', {}, name), html('dd', {}, text, text !== '–' && html('small', {}, unit))),
  )
  return html('section', { class: 'chart figures' }, html('h3', {}, title), html('dl', {}, items))
}

/** A share that is not quite none or all never looks so. */
function percent(share: number | undefined): string {
  if (share === undefined) return '–'
  if (share === 0 || share === 1) return `${100 * share}`
  return share < 0.000_1 ? '< 0.01' : Math.min(100 * share, 99.99).toFixed(2)
}

function rate(perSecond: number | undefined): string {
  if (perSecond === undefined) return '–'
  return perSecond < 10 && perSecond % 1 !== 0
    ? perSecond.toFixed(1)
    : Math.round(perSecond).toLocaleString('en')
}

function milliseconds(ms: number | undefined): string {
  if (ms === undefined) return '–'
  return ms < 10 ? ms.toFixed(1) : `${Math.round(ms)}`
}

function chart(traffic: readonly Traffic[], nowMs: number, { title, unit, least, text, lines }: Chart): Node {
  const most = niceAbove(
    Math.max(least, ...lines.flatMap(({ field }) => traffic.map((one) => one[field] ?? 0))),
  )
  const now = traffic.findLast(({ atMs }) => atMs > nowMs - LONGEST_DRAWN_MS)
  const x = (atMs: number) => (WIDTH - ((nowMs - atMs) / SHOWN_MS) * WIDTH).toFixed(1)
  const path = ({ style, field }: Line) => {
    let drawnUntilMs: number | undefined
    return traffic
      .map(({ sinceMs, atMs, [field]: value }) => {
        // Nothing is drawn where nothing failed.
        if (value === undefined || (value === 0 && style === 'failed')) return ''
        const y = (HEIGHT - (value / most) * HEIGHT).toFixed(1)
        // Where nothing was measured, the line has a gap.
        const start = sinceMs === drawnUntilMs ? '' : `M${x(sinceMs)} ${y}`
        drawnUntilMs = atMs
        return `${start}L${x(atMs)} ${y}`
      })
      .join('')
  }
  const picture = svg(
    'svg',
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    [0, HEIGHT / 2, HEIGHT].map((y) => svg('path', { class: 'grid', d: `M0 ${y}H${WIDTH}` })),
    lines.map((line) => svg('path', { class: `line is-${line.style}`, d: path(line) })),
  )
  const legend = lines.map(({ name, style, field }) =>
    html(
      'div',
      {},
      html('dt', { class: `is-${style}` }, name),
      html(
        'dd',
        {},
        text(now?.[field]),
        unit !== '' && now?.[field] !== undefined && html('small', {}, unit),
      ),
    ),
  )
  return html(
    'section',
    { class: 'chart' },
    html('h3', {}, title),
    html('dl', {}, legend),
    html('div', { class: 'plot' }, html('span', { class: 'most' }, text(most) + unit), picture),
    html('div', { class: 'times' }, html('span', {}, '4 min ago'), html('span', {}, 'now')),
  )
}

/** Rounds up to 1, 2 or 5 times a power of ten, so that the scale seldom changes. */
function niceAbove(value: number): number {
  const unit = 10 ** Math.floor(Math.log10(value))
  return [1, 2, 5, 10].map((step) => step * unit).find((step) => step >= value)!
}
