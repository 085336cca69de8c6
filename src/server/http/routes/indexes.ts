/** The routes that create, drop and list the indexes of a bucket. A query is a listing (keys.ts). */
import { limits } from '../../../common/limits.js'
import { INDEX } from '../../../common/status/cluster-json.js'
import { fieldOf } from '../../indexes.js'
import {
  defineRoute,
  inJson,
  ofOperation,
  type Route,
  sendJson,
  WARNING_HEADER,
  warningHeader,
} from '../route.js'
import { closedObject, listOf, NamedSchema } from '../schema.js'
import { decodePercent, storedBucketOf } from '../url.js'

const NO_CONTENT = 204

const FIELD = {
  name: 'field',
  minBytes: 1,
  maxBytes: limits.indexFieldBytes,
  code: 'BAD_PARAM',
  form: false,
} as const

export const listIndexes = defineRoute({
  summary: 'List the indexes of a bucket',
  ...ofOperation('index.list'),
  answers: {
    200: {
      content: inJson(new NamedSchema('Indexes', closedObject({ indexes: listOf(INDEX, 'By field.') }))),
    },
  },
  work({ exchange, query, sinceMs }) {
    const bucket = storedBucketOf(exchange.target, query.atomic)
    exchange.carryOut('index.list', { bucket, deadlineMs: sinceMs + query.timeout }, ({ indexes }) =>
      sendJson(exchange, { indexes }),
    )
  },
})

function changeIndex(name: 'index.create' | 'index.drop', summary: string, description: string): Route {
  return defineRoute({
    summary,
    description,
    ...ofOperation(name),
    answers: { [NO_CONTENT]: { description: 'The change is recorded.', headers: WARNING_HEADER } },
    work({ exchange, query, sinceMs }) {
      const { target, audited } = exchange
      const { atomic, grouped } = query
      const fieldAt = target.url.indexOf('/', target.bucketEnd + 1) + 1
      const field = fieldOf(decodePercent(target.url, fieldAt, target.pathEnd, FIELD).toString())
      if (audited !== undefined) audited.what = { field, atomic, ...(grouped && { grouped }) }
      const given = {
        bucket: storedBucketOf(target, atomic),
        field,
        grouped,
        deadlineMs: sinceMs + query.timeout,
      }
      exchange.carryOut(name, given, (recorded) => exchange.send(NO_CONTENT, warningHeader(recorded)))
    },
  })
}

export const createIndex = changeIndex(
  'index.create',
  'Create an index on up to four fields',
  'Several fields each get a dot before them and commas between: .city,.status. Existing keys are indexed in the background. It may be repeated.',
)
export const dropIndex = changeIndex(
  'index.drop',
  'Drop an index',
  'Its entries are deleted in the background. It may be repeated.',
)
