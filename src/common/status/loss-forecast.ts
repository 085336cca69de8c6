/** Words what a removal would lose, for plans and for the refusals of nodes. */
import type { LossForecastJson } from './cluster-json.js'
import { count, joinNames } from './wording.js'

/** Hashing spreads keys evenly, so the share of partitions is the share of keys. */
export function share(partitions: number, of: number): string {
  const percent = (100 * partitions) / of
  const keys = partitions === of ? 'all keys' : `about ${Number(percent.toPrecision(2))} % of the keys`
  return `${partitions} of ${count(of, 'partition')} (${keys})`
}

/** What removing or replacing `name` would cost. */
export function forecastText(name: string, { partitions, of, atRisk, atRiskOn }: LossForecastJson): string {
  const sentences = [
    partitions > 0 &&
      `${name} has the last copy of ${share(partitions, of)}: without it they are lost, and only a backup brings them back.`,
    atRisk > 0 &&
      `Without ${name}, ${share(atRisk, of)} have copies only on ${joinNames(atRiskOn)}, which cannot be reached or are being refilled: if none of these has them, only a backup brings them back.`,
    'If the disk of a missing member has survived, start a node on it first.',
  ]
  return sentences.filter((sentence) => sentence !== false).join(' ')
}

/** `command` is the refused one, without its first word. */
export function lastCopyText(name: string, forecast: LossForecastJson, command: string): string {
  return `${forecastText(name, forecast)} Nothing was changed. To give up these keys: rotunda ${command} --lose-data`
}
