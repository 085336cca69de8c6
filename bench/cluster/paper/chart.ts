/** Line charts as SVG text: panels below each other or in a grid, each with axes, curves and their names. */

export interface Axis {
  readonly label: string
  readonly from: number
  readonly to: number
  readonly ticks: readonly number[]
  readonly scale: 'linear' | 'log'
  /** The label of a tick. */
  readonly text: (tick: number) => string
}

export interface Curve {
  readonly name: string
  readonly colour: string
  readonly points: readonly (readonly [x: number, y: number])[]
}

export interface Panel {
  readonly x: Axis
  readonly y: Axis
  readonly curves: readonly Curve[]
}

/** Where a panel lies, and which of its labels are drawn. */
interface Layout {
  readonly frame: typeof FRAME
  readonly namesX: boolean
  readonly namesY: boolean
  readonly legendAt: (curve: number) => readonly [x: number, y: number] | undefined
}

const WIDTH = 760
const PANEL_HEIGHT = 340
const FRAME = { left: 64, top: 20, width: 480, height: 260 }
const LEGEND_X = FRAME.left + FRAME.width + 16
const LINE_HEIGHT = 22
const FULL_WIDTH: Layout = {
  frame: FRAME,
  namesX: true,
  namesY: true,
  legendAt: (curve) => [LEGEND_X, FRAME.top + 12 + curve * LINE_HEIGHT],
}
const GRID = { left: 72, top: 78, gap: 20, rowHeight: 100, bottom: 32, legendWidth: 108 }

/** Renders the SVG. `title` is for screen readers. */
export function chart(title: string, panels: readonly Panel[]): string {
  const lines = panels.flatMap((panel, number) => [
    `<g transform="translate(0 ${number * PANEL_HEIGHT})">`,
    ...drawn(panel, FULL_WIDTH).map((line) => `  ${line}`),
    '</g>',
  ])
  return svg(title, PANEL_HEIGHT * panels.length, lines)
}

/** Small panels under a visible title. A row shares its y axis, and a column its x axis and its legend. */
export function chartGrid(
  title: string,
  columns: readonly { readonly name: string; readonly panels: readonly Panel[] }[],
): string {
  const rows = Math.max(...columns.map(({ panels }) => panels.length))
  const step = Math.floor((WIDTH - GRID.left) / columns.length)
  const lines = columns.flatMap(({ name, panels }, column) => {
    const left = GRID.left + column * step
    const layoutOf = (row: number): Layout => ({
      frame: {
        left,
        top: GRID.top + row * GRID.rowHeight,
        width: step - GRID.gap,
        height: GRID.rowHeight - GRID.gap,
      },
      namesX: row === rows - 1,
      namesY: column === 0,
      legendAt: (curve) => (row === 0 ? [left + curve * GRID.legendWidth, GRID.top - 16] : undefined),
    })
    return [
      `<text x="${left}" y="${GRID.top - 30}" font-size="14" font-weight="bold">${name}</text>`,
      ...panels.flatMap((panel, row) => drawn(panel, layoutOf(row))),
    ]
  })
  const heading = `<text x="${GRID.left}" y="22" font-size="14">${title}</text>`
  return svg(title, GRID.top + rows * GRID.rowHeight + GRID.bottom, [heading, ...lines])
}

function svg(title: string, height: number, lines: readonly string[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" font-family="system-ui, sans-serif" font-size="12">`,
    `  <title>${title}</title>`,
    `  <rect width="${WIDTH}" height="${height}" fill="white"/>`,
    ...lines.map((line) => `  ${line}`),
    '</svg>',
    '',
  ].join('\n')
}

function drawn({ x, y, curves }: Panel, { frame, namesX, namesY, legendAt }: Layout): string[] {
  const bottom = frame.top + frame.height
  const right = frame.left + frame.width
  const atX = (value: number) => place(frame.left + frame.width * part(x, value))
  const atY = (value: number) => place(bottom - frame.height * part(y, value))
  return [
    ...x.ticks.flatMap((tick) => [
      `<path d="M${atX(tick)} ${frame.top}V${bottom}" stroke="#e4e2dc"/>`,
      ...(namesX
        ? [`<text x="${atX(tick)}" y="${bottom + 18}" text-anchor="middle">${x.text(tick)}</text>`]
        : []),
    ]),
    ...y.ticks.flatMap((tick) => [
      `<path d="M${frame.left} ${atY(tick)}H${right}" stroke="#e4e2dc"/>`,
      ...(namesY
        ? [`<text x="${frame.left - 8}" y="${atY(tick)}" dy="4" text-anchor="end">${y.text(tick)}</text>`]
        : []),
    ]),
    `<path d="M${frame.left} ${frame.top}V${bottom}H${right}" stroke="#3b3a36" fill="none"/>`,
    ...(namesX
      ? [
          `<text x="${frame.left + frame.width / 2}" y="${bottom + 40}" text-anchor="middle">${x.label}</text>`,
        ]
      : []),
    ...(namesY
      ? [
          `<text x="16" y="${frame.top + frame.height / 2}" text-anchor="middle" transform="rotate(-90 16 ${frame.top + frame.height / 2})">${y.label}</text>`,
        ]
      : []),
    ...curves.flatMap(({ name, colour, points }, number) => {
      const way = points.map(([a, b]) => `${atX(a)},${atY(b)}`).join(' ')
      const line = `<polyline points="${way}" fill="none" stroke="${colour}" stroke-width="2"/>`
      const legend = legendAt(number)
      if (legend === undefined) return [line]
      const [legendX, legendY] = legend
      return [
        line,
        `<path d="M${legendX} ${legendY}h20" stroke="${colour}" stroke-width="3"/>`,
        `<text x="${legendX + 26}" y="${legendY}" dy="4">${name}</text>`,
      ]
    }),
  ]
}

/** Where on its axis a value lies, from 0 to 1. */
function part({ from, to, scale }: Axis, value: number): number {
  return scale === 'log' ? Math.log(value / from) / Math.log(to / from) : (value - from) / (to - from)
}

/** A coordinate to a tenth of a unit. */
function place(coordinate: number): string {
  return coordinate.toFixed(1)
}
