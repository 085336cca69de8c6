import { Validator } from '@seriousme/openapi-schema-validator'
import test from 'ava'
import { ERRORS } from '../../../src/common/errors.js'
import { openapiDocument } from '../../../src/server/http/openapi.js'
import { ROUTES } from '../../../src/server/http/routes/index.js'
import { fits, type Json, type NamedSchema } from '../../../src/server/http/schema.js'
import { TestServer } from '../../support/model/test-server.js'

interface Operation {
  readonly operationId: string
  readonly parameters: { readonly name: string; readonly description: string; readonly schema: Json }[]
  readonly responses: Record<
    string,
    {
      readonly description: string
      readonly headers: Record<string, { schema: Json }>
      readonly content?: Json
    }
  >
}

interface OpenApi {
  readonly paths: Record<string, Record<string, Operation>>
}

const openapi = openapiDocument(ROUTES, '1.2.3') as unknown as OpenApi

test('the document is valid OpenAPI 3.1', async (t) => {
  const { valid, errors } = await new Validator().validate(openapiDocument(ROUTES, '1.2.3'))
  t.true(valid, JSON.stringify(errors))
})

test('every reference leads somewhere, and every component is used', (t) => {
  const text = JSON.stringify(openapi)
  const used = new Set(
    [...text.matchAll(/"\$ref":"#\/components\/([a-z]+\/[A-Za-z0-9]+)"/g)].map((match) => match[1]),
  )
  const { components } = openapi as unknown as { components: Record<string, Record<string, unknown>> }
  // Routes refer to these by name, without a $ref.
  delete components.securitySchemes
  const there = Object.entries(components).flatMap(([kind, names]) =>
    Object.keys(names).map((name) => `${kind}/${name}`),
  )
  t.deepEqual([...used].sort(), there.sort())
})

test('each registered route is in the document, and each operation of the document is registered', (t) => {
  const registered = new TestServer().api.routes.map(({ method, path }) => `${method} ${path}`)
  const documented = Object.entries(openapi.paths).flatMap(([path, operations]) =>
    Object.keys(operations).map((method) => `${method.toUpperCase()} ${path}`),
  )
  t.deepEqual([...registered].sort(), documented.sort())
  t.is(registered.length, ROUTES.length)
})

test('each keyword by which a body is checked is known to the check', (t) => {
  const fields = ROUTES.flatMap(({ body }) => {
    const json = body?.content['application/json'] as { schema: NamedSchema } | undefined
    return Object.values((json?.schema.schema.properties ?? {}) as Record<string, Json>)
  })
  t.true(fields.length > 10)
  for (const [keyword, wanted] of fields.flatMap((schema) => Object.entries(schema)))
    t.notThrows(() => fits({ [keyword]: wanted }, ''), keyword)
})

test('every error of the table is an answer of some operation', (t) => {
  const described = Object.values(openapi.paths)
    .flatMap((operations) => Object.values(operations))
    .flatMap(({ responses }) => Object.entries(responses))
  for (const [code, { status }] of Object.entries(ERRORS)) {
    const found = described.some(
      ([of, { description }]) => of === String(status) && description.includes(`\`${code}\``),
    )
    t.true(found, code)
  }
})

test('parameters have names that can be sent, and no default for a generated client to send', (t) => {
  const parameters = Object.values(openapi.paths)
    .flatMap((operations) => Object.values(operations))
    .flatMap(({ parameters }) => parameters)
  t.regex(parameters.find(({ name }) => name === 'initial')!.description, /Default: true\.$/)
  t.deepEqual(
    parameters.filter(({ name, schema }) => !/^[\w-]+$/.test(name) || 'default' in schema),
    [],
  )
})

const OPERATIONS = Object.values(openapi.paths).flatMap((operations) => Object.values(operations))
const ANSWERS = OPERATIONS.flatMap(({ responses }) => Object.values(responses))

test('operation ids are unique names of functions', (t) => {
  const ids = OPERATIONS.map(({ operationId }) => operationId)
  t.deepEqual(
    ids.filter((id, at) => ids.indexOf(id) !== at || !/^[a-z][A-Za-z\d]+$/.test(id)),
    [],
  )
  for (const id of ['getValue', 'headValue64', 'renewLock', 'postClusterLeave']) t.true(ids.includes(id), id)
})

test('parameters and headers have one type each, and switches are booleans', (t) => {
  const all = [
    ...OPERATIONS.flatMap(({ parameters }) => parameters),
    ...ANSWERS.flatMap(({ headers }) => Object.values(headers)),
  ]
  t.deepEqual(
    all.filter(({ schema }) => typeof schema.type !== 'string' || /true/.test(`${schema.enum}`)),
    [],
  )
})

test('integers without a small maximum have 64 bits', (t) => {
  const formats = new Set<unknown>()
  JSON.stringify(openapi, (_, part: Json | null) => {
    if ([part?.type].flat().includes('integer') && !(Number(part!.maximum) < 2 ** 31))
      formats.add(part!.format)
    return part
  })
  t.deepEqual([...formats], ['int64'])
})

test('no answer lists the event stream, which a generated client would accept in every read', (t) => {
  t.deepEqual(
    ANSWERS.filter(({ content = {} }) => 'text/event-stream' in content),
    [],
  )
})

test('answers may gain fields, and requests may not', (t) => {
  const schemas = {
    Keys: { type: 'object', additionalProperties: undefined },
    Change: { additionalProperties: false },
  }
  t.like(openapi, { components: { schemas } })
})
