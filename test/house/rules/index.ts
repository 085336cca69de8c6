import type { Finding, Source } from '../repository.js'
import { catchUnwind, pureKernel } from './borders.js'
import { deadFiles } from './dead-files.js'
import { comments, documents, indexedPages, namedPages } from './documents.js'
import { names } from './file-names.js'
import { fileWrites } from './file-writes.js'
import { layers } from './layers.js'
import { nodeOrder, nodePicture } from './node-order.js'
import { rawIncomplete } from './read-gate.js'
import { assertions, leftovers, signals, switchedOff } from './tests-that-test.js'
import { traces } from './traces.js'

/** The rules of the house that Biome lacks (biome.json has the others): from all sources to what is wrong with them. */
export const RULES: Readonly<Record<string, (sources: readonly Source[]) => Finding[]>> = {
  'files are named for what they hold': names,
  'every test file asserts something': assertions,
  'no test is switched off': switchedOff,
  'tests that send signals leave out Windows': signals,
  'what is left to do is in an issue': leftovers,
  'no source file is dead': (sources) => deadFiles(sources),
  'imports between the folders of src/ run downward': (sources) => layers(sources),
  'imports within src/node run downward': nodeOrder,
  'the architecture shows the folders of src/node': nodePicture,
  'documents lead somewhere': documents,
  'comments name files that exist': comments,
  'the pages and headings that any file names exist': namedPages,
  'each page of the manual is in an index': indexedPages,
  'no trace of a build machine': traces,
  'files are written durably': fileWrites,
  'local reads are judged by the gate': rawIncomplete,
  'no panic crosses into JavaScript': catchUnwind,
  'the kernel is pure': pureKernel,
}
