import { existsSync } from 'node:fs'

const IS_3 = existsSync('node_modules/nitro')

const mounts = {
  cache: { driver: 'rotunda-client/unstorage', base: 'cache' },
  data: { driver: 'rotunda-client/unstorage', base: 'data' },
}

export default {
  compatibilityDate: '2025-01-01',
  alias: { '#helpers': `${process.cwd()}/helpers-${IS_3 ? 3 : 2}.mjs` },
  ...(IS_3 ? { serverDir: '.', kv: mounts } : { storage: mounts }),
}
