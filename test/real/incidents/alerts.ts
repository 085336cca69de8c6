/** Asks Prometheus's own tool which of the shipped alerts would fire if an incident went on. */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { TestNode } from '../../support/processes/test-node.js'

const RULES = fileURLToPath(new URL('../../../../examples/monitoring/alerts.yml', import.meta.url))
const MINUTES = 15

export const HAS_PROMTOOL = spawnSync('promtool', ['--version']).status === 0

/** Values by series. */
export type Scrape = ReadonlyMap<string, number>

export async function scrape(
  nodes: readonly TestNode[],
  answers: (node: TestNode) => boolean,
): Promise<Scrape> {
  const values = new Map<string, number>()
  for (const node of nodes) {
    const target = `job="rotunda",instance="${node.setup.name}"`
    values.set(`up{${target}}`, Number(answers(node)))
    const page = answers(node) ? `${(await node.request('GET', '/metrics')).body}` : ''
    // One sample of the queue delay tells only how busy the machine of this test is.
    for (const [, name, labels = '', value] of page.matchAll(/^(rotunda_\w+)(?:\{(.*)\})? (\S+)$/gm))
      if (!/_bucket$|queue_delay/.test(name!)) values.set(`${name}{${target},${labels}}`, Number(value))
  }
  return values
}

/**
 * Takes scrapes from before an incident to its end. Each span between two is stretched to a quarter of an hour: gauges
 * stay as at its end, and counters rise each minute as in the whole span. Returns the alerts that fire at any time.
 */
export function firingAlerts(scrapes: readonly Scrape[], directory: string): string[] {
  const spans = scrapes.slice(1)
  const inputs = [...new Set(spans.flatMap((one) => [...one.keys()]))].map((series) => {
    let total = 0
    const values = spans.map((after, at) => {
      const [before = 0, value] = [scrapes[at]!.get(series), after.get(series)]
      if (value === undefined) return `stale _x${MINUTES - 1}`
      if (!series.includes('_total{')) return `${value.toFixed(3)}+0x${MINUTES - 1}`
      const [from, rise] = [total, value < before ? value : value - before]
      total += rise * MINUTES
      return `${from.toFixed(3)}+${rise.toFixed(3)}x${MINUTES - 1}`
    })
    return { series, values: values.join(' ') }
  })
  // The tool prints a result only where it is not the expected one.
  const expr = 'count_over_time(ALERTS{alertstate="firing"}[1d])'
  const query = { expr, eval_time: `${spans.length * MINUTES - 1}m`, exp_samples: [] }
  const tests = [{ interval: '1m', input_series: inputs, promql_expr_test: [query] }]
  const file = join(directory, 'alert-case.json')
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests }))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })
  const names = [...(stdout + stderr).matchAll(/alertname="Rotunda(\w+)"/g)].map(([, name]) => name!)
  if (status !== 0 && names.length === 0) throw new Error(stdout + stderr)
  return [...new Set(names)].sort()
}
