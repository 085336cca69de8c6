const handler = require.resolve('./cache-handler.mjs')
const has16 = Number.parseInt(require('next/package.json').version, 10) >= 16

module.exports = {
  output: 'standalone',
  outputFileTracingRoot: __dirname,
  cacheHandler: handler,
  deploymentId: process.env.RELEASE,
  experimental: { cpus: 1 },
  ...(has16 && {
    cacheHandlers: { default: handler, remote: handler },
    cacheComponents: true,
    pageExtensions: ['js', 'jsx'],
  }),
  ...(!has16 && { pageExtensions: ['js', 'mjs'] }),
}
