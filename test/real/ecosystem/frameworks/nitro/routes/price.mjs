import { defineCachedEventHandler } from 'nitropack/runtime'

export default defineCachedEventHandler(() => `${process.env.REPLICA} ${Math.random()}`, {
  maxAge: 3_600,
  swr: false,
})
