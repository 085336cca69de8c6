import { defineCachedHandler } from '#helpers'

export default defineCachedHandler(() => `${process.env.REPLICA} ${Math.random()}`, {
  maxAge: 3_600,
  swr: false,
})
