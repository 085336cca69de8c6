import { defineCachedHandler } from '#helpers'

export default defineCachedHandler(() => `${process.env.REPLICA} ${'x'.repeat(2_000_000)}`, {
  name: 'large',
  maxAge: 3_600,
})
