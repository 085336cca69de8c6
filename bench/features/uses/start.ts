/** A process that lives for one call, as a cold serverless function does. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Job, Use } from './use.js'

const processOf = (code: string): Job => ({
  run: () => promisify(execFile)(process.execPath, ['--input-type=module', '--eval', code]),
  lanes: 1,
})

export const START: Record<string, Use> = {
  'cold-get': {
    text: ['a process that connects and gets a key', 'an empty Node.js program'],
    prepare: async ({ cluster, name, moduleOf }) => ({
      use: processOf(`
        import { connect } from ${JSON.stringify(moduleOf('client'))}
        const db = await connect('${cluster.urls[0]}')
        await db.bucket('${name}').get('key')
        await db.close()`),
      baseline: processOf(''),
    }),
  },
}
