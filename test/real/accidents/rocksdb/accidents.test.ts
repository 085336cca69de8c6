import { testAccidents } from '../../../generated/accidents/file-cases.js'

testAccidents('rocksdb')
