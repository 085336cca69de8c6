import { open } from 'rotunda-client/client'
import { createCacheHandler } from 'rotunda-client/next'

export default createCacheHandler(() => open(process.env.ROTUNDA_URL.split(',')))
