import test from 'ava'
import { listPages } from '../../../src/cli/remote/client.js'
import { RotundaError } from '../../../src/client/errors.js'

for (const code of ['OVERLOADED', 'TIMEOUT'] as const)
  test(`after five seconds of ${code} for a page with values, the rest is listed without them`, async (t) => {
    const asked: unknown[] = []
    const client = {
      deadline: ({ timeoutMs = 30_000 }) => timeoutMs,
      async call({ values, cursor }: { values?: true; cursor?: string }, _: boolean, timeoutMs: number) {
        asked.push([values, timeoutMs])
        if (cursor === undefined) return { keys: ['small'], entries: values && [{}], cursor: 'large' }
        if (values) throw new RotundaError({ code, message: 'no' })
        return { keys: [cursor], cursor: cursor === 'large' ? 'last' : null }
      },
    }
    const pages: unknown[] = []
    for await (const { keys, entries } of listPages(client as never, 'files', {}, true))
      pages.push([keys, entries])
    t.deepEqual(pages, [
      [['small'], [{}]],
      [['large'], undefined],
      [['last'], undefined],
    ])
    t.deepEqual(asked, [
      [true, 5_000],
      [true, 5_000],
      [undefined, 30_000],
      [undefined, 30_000],
    ])
  })
