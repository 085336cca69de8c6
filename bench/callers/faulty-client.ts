/** Plays one fault in a process of its own. It answers each message with the number of its steps. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import { FAULTS } from './faults.js'

const [name, token, ...urls] = process.argv.slice(2) as [string, string, ...string[]]
const { loops, step } = FAULTS[name]!
const db = await connect(urls, { token })
let [turn, steps] = [0, 0]
process.on('message', () => process.send!(steps)).on('disconnect', () => process.exit())
process.send!(steps)
await Promise.all(
  Array.from({ length: loops }, async () => {
    for (;;)
      await step(db, turn++).then(
        () => steps++,
        () => sleep(1),
      )
  }),
)
