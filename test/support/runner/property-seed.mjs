/** Loaded by ava before each test file, so that a property tries the same cases in every run. */
import * as fc from 'fast-check'

const seed = Number(process.env.PROPERTY_SEED || 1)
if (!Number.isInteger(seed)) throw new Error('PROPERTY_SEED must be a whole number')

fc.configureGlobal({ seed })
