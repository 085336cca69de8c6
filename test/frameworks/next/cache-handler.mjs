import { open } from 'rotunda/client'
import { createCacheHandler } from 'rotunda/next'

export default createCacheHandler(() => open(process.env.ROTUNDA_URL.split(',')))
