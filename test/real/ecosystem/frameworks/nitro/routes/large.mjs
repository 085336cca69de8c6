import { defineCachedEventHandler } from 'nitropack/runtime'

export default defineCachedEventHandler(() => `${process.env.REPLICA} ${'x'.repeat(2_000_000)}`, {
  name: 'large',
  maxAge: 3_600,
})
