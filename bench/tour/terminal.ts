/** A picture of a terminal, as text in an SVG: what was typed, and what came of it. */

export interface Typed {
  readonly command: string
  readonly output: string
}

const LINE = 19
const CHARACTER = 8.05
const MARGIN = 18
const TOP = 44
const COLUMNS = 100

const STYLE = `<style>
text{font:13.4px ui-monospace,SFMono-Regular,Menlo,Consolas,"DejaVu Sans Mono",monospace;fill:#d5dde0;white-space:pre}
.typed{fill:#fff;font-weight:600}.prompt{fill:#7cc3cd}.back{fill:#161d21}
</style>`

export function terminalPicture(session: readonly Typed[], title: string): string {
  const lines = session.flatMap(({ command, output }, index) => [
    ...(index > 0 && session[index - 1]!.output !== '' ? [''] : []),
    `<tspan class="prompt">$ </tspan><tspan class="typed">${asText(command)}</tspan>`,
    ...(output === '' ? [] : output.trimEnd().split('\n').flatMap(wrapped).map(asText)),
  ])
  const width = Math.ceil(COLUMNS * CHARACTER + 2 * MARGIN)
  const height = TOP + lines.length * LINE + MARGIN - 6
  const text = lines.map((line, index) => `<text x="${MARGIN}" y="${TOP + 10 + index * LINE}">${line}</text>`)
  return `${[
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img" aria-labelledby="t">`,
    `<title id="t">${asText(title)}</title>`,
    STYLE,
    `<rect class="back" width="${width}" height="${height}" rx="10"/>`,
    ...['#e8695f', '#e3b14d', '#5fb36c'].map(
      (colour, index) => `<circle cx="${MARGIN + 6 + index * 20}" cy="20" r="5.5" fill="${colour}"/>`,
    ),
    ...text,
    '</svg>',
  ].join('\n')}\n`
}

/** Wraps between words, and keeps the indentation. */
function wrapped(line: string): string[] {
  if (line.length <= COLUMNS) return [line]
  const indent = line.length - line.trimStart().length
  const end = line.lastIndexOf(' ', COLUMNS)
  if (end <= indent) return [line.slice(0, COLUMNS), ...wrapped(line.slice(COLUMNS))]
  return [line.slice(0, end), ...wrapped(' '.repeat(indent) + line.slice(end + 1))]
}

function asText(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
}
