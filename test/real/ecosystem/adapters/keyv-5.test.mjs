/** Keyv's own test suite for stores. */
import suite, { keyvIteratorTests } from '@keyv/test-suite'
import Keyv from 'keyv'
import { KeyvRotunda } from 'rotunda-client/keyv'
import * as vitest from 'vitest'
import { startedNode } from './node.mjs'

const node = await startedNode()
const store = () => new KeyvRotunda(node)
suite(vitest, Keyv, store)
keyvIteratorTests(vitest, Keyv, store)
