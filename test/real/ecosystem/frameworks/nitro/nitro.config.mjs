export default {
  compatibilityDate: '2025-01-01',
  storage: {
    cache: { driver: 'rotunda-client/unstorage', base: 'cache' },
    data: { driver: 'rotunda-client/unstorage', base: 'data' },
  },
}
