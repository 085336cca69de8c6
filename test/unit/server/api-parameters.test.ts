import test from 'ava'
import { RotundaError } from '../../../src/common/errors.js'
import { PARAMETERS } from '../../../src/server/operation-parameters.js'
import type { SharedParameter } from '../../../src/server/parameter.js'

const ALL = Object.entries(PARAMETERS).flatMap(([op, table]) =>
  Object.entries<SharedParameter<unknown>>(table).map(([name, parameter]) => ({ op, name, parameter })),
)

function outcomeOf(read: () => unknown): unknown {
  try {
    return read()
  } catch (error) {
    if (error instanceof RotundaError) return 'refused'
    throw error
  }
}

/** What HTTP and WebSocket make of one value. */
function bothForms({ name, parameter }: (typeof ALL)[number], value?: string | number | boolean) {
  const text = value === undefined ? undefined : String(value)
  return [
    outcomeOf(() => parameter.read(text, name, new Map(), false)),
    outcomeOf(() => parameter.readField({ [name]: value }, name)),
  ]
}

test('an absent parameter has one default for both transports, unless HTTP requires it', (t) => {
  for (const one of ALL.filter(({ parameter }) => !parameter.required)) {
    const [ofText, ofField] = bothForms(one)
    t.not(ofText, 'refused', `${one.op} ${one.name}`)
    t.deepEqual(ofField, ofText, `${one.op} ${one.name}`)
  }
})

test('both transports keep to the bounds that the OpenAPI document states', (t) => {
  const bounded = ALL.filter(({ parameter }) => parameter.schema.maximum !== undefined)
  t.true(bounded.length > 0)
  for (const one of bounded) {
    const { minimum, maximum } = one.parameter.schema as { minimum: number; maximum: number }
    for (const value of [minimum - 1, minimum, maximum, maximum + 1]) {
      const [ofText, ofField] = bothForms(one, value)
      const title = `${one.op} ${one.name}=${value}`
      t.is(ofText === 'refused', value < minimum || value > maximum, title)
      t.is(ofField, ofText, title)
    }
  }
})
