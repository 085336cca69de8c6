/** `rotunda index create`, `list` and `drop`. A query is `rotunda list --index`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../../common/backoff.js'
import { MAX_INDEX_FIELDS } from '../../common/index-fields.js'
import { limits } from '../../common/limits.js'
import type { IndexDefinitionJson, IndexJson } from '../../common/status/cluster-json.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { bucketLabel, indexLabel } from '../../diagnostics/load/usage.js'
import { fieldLabel, indexStateText } from '../../diagnostics/storage/indexes.js'
import { isValidField } from '../../protocol/indexes/definitions.js'
import { ask, type HttpResponse, json, refusal } from '../remote/http.js'
import { base64 } from '../remote/keys.js'
import { fieldOf } from '../remote/query.js'
import { LiveLine, oneLine, printJson, printLine, table } from '../terminal.js'

const POLL_MS = { first: 50, longest: 1_000 }
/** How long --wait bears a node that does not answer, or one behind a balancer that has not heard of the index. */
const PATIENCE_MS = { absent: 60_000, unknown: 5_000 }
/** Without a terminal, the progress is printed at this interval. */
const PRINT_MS = 15_000

export async function create({ settings, operands }: Invocation): Promise<number> {
  const [bucket, field] = [operands[0]!, fieldOf(operands[1]!)]
  await change('PUT', bucket, field, settings)
  if (settings.waitForIndex) await untilReady(bucket, field, settings)
  const index = definitionOf(bucket, field, settings)
  const state = settings.waitForIndex ? 'is ready' : 'exists. "rotunda index list" shows how far it is built'
  await (settings.json ? printJson(index) : printLine(oneLine(`The index on ${indexLabel(index)} ${state}.`)))
  return 0
}

export async function drop({ settings, operands }: Invocation): Promise<number> {
  const [bucket, field] = [operands[0]!, fieldOf(operands[1]!)]
  // A drop succeeds for any field, which must not hide a typing error or a forgotten --atomic.
  const existed = (await indexesOf(bucket, settings)).some(isIndexOn(field, settings))
  await change('DELETE', bucket, field, settings)
  const index = definitionOf(bucket, field, settings)
  const sentence = `${existed ? 'Dropped the' : 'There was no'} index on ${indexLabel(index)}.`
  await (settings.json ? printJson({ ...index, existed }) : printLine(oneLine(sentence)))
  return 0
}

export async function list({ settings, operands }: Invocation): Promise<number> {
  const [bucket] = operands as [string]
  const indexes = await indexesOf(bucket, settings)
  const rows = indexes.map((index) => [fieldLabel(index), indexStateText(index)])
  if (settings.json) await printJson({ indexes })
  else if (rows.length > 0) await printLine(table(['FIELD', 'STATE'], rows))
  else await printLine(oneLine(`${bucketLabel({ bucket, atomic: settings.atomic })} has no index.`))
  return 0
}

function definitionOf(bucket: string, field: string, { atomic, grouped }: Settings): IndexDefinitionJson {
  return { bucket, atomic, field, ...(grouped && { grouped }) }
}

function isIndexOn(field: string, { grouped }: Settings): (index: IndexJson) => boolean {
  return (index) => index.field === field && !index.grouped === !grouped
}

async function untilReady(bucket: string, field: string, settings: Settings): Promise<void> {
  let [progress, heardMs, printedMs] = ['', performance.now(), performance.now()]
  using _line = new LiveLine(() => progress)
  for (let polls = 0; ; await sleep(backoffMs(polls++, POLL_MS.first, POLL_MS.longest))) {
    const indexes = await indexesOf(bucket, settings).catch((error: unknown) => {
      if (error instanceof Fault && performance.now() - heardMs < PATIENCE_MS.absent) return undefined
      throw error
    })
    const index = indexes?.find(isIndexOn(field, settings))
    if (indexes && !index && performance.now() - heardMs >= PATIENCE_MS.unknown)
      throw new Fault(`the index on ${fieldLabel({ field })} was dropped meanwhile`)
    if (index === undefined) continue
    if (index.ready) return
    progress = oneLine(indexStateText(index))
    heardMs = performance.now()
    if (process.stderr.isTTY || heardMs - printedMs < PRINT_MS) continue
    printedMs = heardMs
    process.stderr.write(`${progress}\n`)
  }
}

async function indexesOf(bucket: string, settings: Settings): Promise<readonly IndexJson[]> {
  const answer = await request('GET', bucket, '', settings)
  return json<{ indexes: IndexJson[] }>(answer, settings.url, ['indexes']).indexes
}

async function change(method: 'PUT' | 'DELETE', bucket: string, field: string, settings: Settings) {
  // The node would not see `..`, which URL parsers resolve.
  if (!isValidField(field))
    throw new UsageError(
      `FIELD is names joined by dots, such as address.city, or up to ${MAX_INDEX_FIELDS} different such fields with commas between, such as city,status; with at most ${limits.indexFieldBytes} bytes and no control characters`,
    )
  const answer = await request(method, bucket, `/${encodeURIComponent(field)}`, settings)
  if (answer.status !== 204 || answer.headers['rotunda-api'] === undefined)
    throw refusal(answer, settings.url)
}

function request(
  method: 'GET' | 'PUT' | 'DELETE',
  bucket: string,
  rest: string,
  { url, atomic, grouped, timeout: timeoutMs }: Settings,
): Promise<HttpResponse> {
  const path = `/v1/buckets64/${base64(bucket)}/indexes${rest}`
  const query = {
    atomic: `${atomic}`,
    grouped: grouped && method !== 'GET' ? 'true' : undefined,
    timeout: timeoutMs?.toString(),
  }
  return ask(url, { method, path, query, timeoutMs })
}
