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
    for (const [, name, labels = '', value] of page.matchAll(/^(rotunda_\w+)(?:\{(.*)\})? (\S+)$/gm))
      if (!name!.endsWith('_bucket')) values.set(`${name}{${target},${labels}}`, Number(value))
  }
  return values
}

/** For a quarter of an hour, gauges stay as they are `during` the incident, and counters rise each minute as they have since `before`. */
export function firingAlerts(before: Scrape, during: Scrape, directory: string): string[] {
  const inputs = [...during].map(([series, value]) => {
    const rise = series.includes('_total{') ? Math.max(0, value - (before.get(series) ?? 0)) : 0
    return { series, values: `${value.toFixed(3)}+${rise.toFixed(3)}x${MINUTES}` }
  })
  // The tool prints a result only where it is not the expected one.
  const query = { expr: 'ALERTS{alertstate="firing"}', eval_time: `${MINUTES}m`, exp_samples: [] }
  const tests = [{ interval: '1m', input_series: inputs, promql_expr_test: [query] }]
  const file = join(directory, 'alert-case.json')
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests }))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })
  const names = [...(stdout + stderr).matchAll(/alertname="Rotunda(\w+)"/g)].map(([, name]) => name!)
  if (status !== 0 && names.length === 0) throw new Error(stdout + stderr)
  return [...new Set(names)].sort()
}
