/** One engine, in a process of its own: `one.js fill|measure ENGINE KEYS VALUE_BYTES DIRECTORY`. Prints the figures as JSON. */

import { measure } from './measure.js'
import { fill } from './subject.js'

const [verb, name, keys, valueBytes, directory] = process.argv.slice(2)
const data = { name: name!, keys: Number(keys), valueBytes: Number(valueBytes), directory: directory! }
if (verb === 'fill') await fill(data)
else process.stdout.write(`${JSON.stringify(await measure(data))}\n`)
