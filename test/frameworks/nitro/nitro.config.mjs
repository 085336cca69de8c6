export default {
  compatibilityDate: '2025-01-01',
  storage: {
    cache: { driver: 'rotunda/unstorage', base: 'cache' },
    data: { driver: 'rotunda/unstorage', base: 'data' },
  },
}
