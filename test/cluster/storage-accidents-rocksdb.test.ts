import { testAccidents } from '../accidents/file-cases.js'

testAccidents('rocksdb')
