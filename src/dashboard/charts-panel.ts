/** Charts of this node's request rate and latency over the last minutes. */
import { html, svg } from './dom.js'
import { SHOWN_MS, type Traffic } from './traffic.js'

const [WIDTH, HEIGHT] = [300, 72]

interface Line {
  readonly name: string
  /** The CSS class. It sets a colour, and dashes for colour-blind users. */
  readonly style: 'first' | 'second' | 'failed'
  readonly values: readonly (number | undefined)[]
  readonly now: string
}

interface Chart {
  readonly title: string
  readonly unit: string
  readonly least: number
  readonly scale: (most: number) => string
  readonly lines: readonly Line[]
}

export function chartsPanel(traffic: readonly Traffic[]): Node[] {
  const now = traffic.at(-1)
  return [
    chart(traffic, {
      title: 'Requests a second',
      unit: '',
      least: 10,
      scale: (most) => rate(most),
      lines: [
        {
          name: 'reads',
          style: 'first',
          values: traffic.map(({ readsPerSecond }) => readsPerSecond),
          now: rate(now?.readsPerSecond),
        },
        {
          name: 'writes',
          style: 'second',
          values: traffic.map(({ writesPerSecond }) => writesPerSecond),
          now: rate(now?.writesPerSecond),
        },
        {
          name: 'failed',
          style: 'failed',
          // Nothing is drawn where nothing failed.
          values: traffic.map(({ failuresPerSecond }) => failuresPerSecond || undefined),
          now: rate(now?.failuresPerSecond),
        },
      ],
    }),
    chart(traffic, {
      title: 'Time to answer',
      unit: 'ms',
      least: 5,
      scale: (most) => `${milliseconds(most)} ms`,
      lines: [
        {
          name: 'half within',
          style: 'first',
          values: traffic.map(({ p50Ms }) => p50Ms),
          now: milliseconds(now?.p50Ms),
        },
        {
          name: '99 % within',
          style: 'second',
          values: traffic.map(({ p99Ms }) => p99Ms),
          now: milliseconds(now?.p99Ms),
        },
      ],
    }),
  ]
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

function chart(traffic: readonly Traffic[], { title, unit, least, scale, lines }: Chart): Node {
  const most = niceAbove(Math.max(least, ...lines.flatMap(({ values }) => values.map((value) => value ?? 0))))
  const endMs = traffic.at(-1)?.atMs ?? 0
  const x = (index: number) => WIDTH - ((endMs - traffic[index]!.atMs) / SHOWN_MS) * WIDTH
  const path = (values: Line['values']) => {
    let isDrawing = false
    return values
      .map((value, index) => {
        if (value === undefined) {
          isDrawing = false
          return ''
        }
        const to = `${isDrawing ? 'L' : 'M'}${x(index).toFixed(1)} ${(HEIGHT - (value / most) * HEIGHT).toFixed(1)}`
        isDrawing = true
        return to
      })
      .join('')
  }
  const picture = svg(
    'svg',
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    [0, HEIGHT / 2, HEIGHT].map((y) => svg('path', { class: 'grid', d: `M0 ${y}H${WIDTH}` })),
    lines.map(({ style, values }) => svg('path', { class: `line is-${style}`, d: path(values) })),
  )
  const legend = lines.map(({ name, style, now }) =>
    html(
      'div',
      {},
      html('dt', { class: `is-${style}` }, name),
      html('dd', {}, now, unit !== '' && now !== '–' && html('small', {}, ` ${unit}`)),
    ),
  )
  return html(
    'section',
    { class: 'chart' },
    html('h3', {}, title),
    html('dl', {}, legend),
    html('div', { class: 'plot' }, html('span', { class: 'most' }, scale(most)), picture),
    html('div', { class: 'times' }, html('span', {}, '4 min ago'), html('span', {}, 'now')),
  )
}

/** Rounds up to 1, 2 or 5 times a power of ten, so that the scale seldom changes. */
function niceAbove(value: number): number {
  const unit = 10 ** Math.floor(Math.log10(value))
  return [1, 2, 5, 10].map((step) => step * unit).find((step) => step >= value)!
}
