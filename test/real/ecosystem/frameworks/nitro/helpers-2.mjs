/** What the routes need of Nitro 2, by the names of Nitro 3. */
import { readRawBody } from 'h3'

export { defineEventHandler as defineHandler } from 'h3'
export { defineCachedEventHandler as defineCachedHandler, useStorage as useKV } from 'nitropack/runtime'

export const bodyOf = (event) => readRawBody(event, false)
