import { defineEventHandler, readRawBody } from 'h3'
import { useStorage } from 'nitropack/runtime'

export default defineEventHandler(async (event) => {
  const storage = useStorage('data')
  if (event.method === 'PUT') await storage.setItemRaw('note', await readRawBody(event, false))
  return await storage.getItemRaw('note')
})
