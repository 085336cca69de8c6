import test from 'ava'
import { listPages } from '../../../src/cli/remote/client.js'
import { RotundaError } from '../../../src/client/errors.js'

test('a page that is refused for the size of its values is asked for without them', async (t) => {
  const client = {
    deadline: () => 0,
    async call({ values, cursor }: { values?: true; cursor?: string }) {
      if (cursor !== undefined) return { keys: ['small'], entries: values && [{}], cursor: null }
      if (values) throw new RotundaError({ code: 'OVERLOADED', message: 'busy' })
      return { keys: ['large'], cursor: 'next' }
    },
  }
  const pages: unknown[] = []
  for await (const { keys, entries } of listPages(client as never, 'files', {}, true))
    pages.push([keys, entries])
  t.deepEqual(pages, [
    [['large'], undefined],
    [['small'], [{}]],
  ])
})
