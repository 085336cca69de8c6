import { bodyOf, defineHandler, useKV } from '#helpers'

export default defineHandler(async (event) => {
  const storage = useKV('data')
  if (event.method === 'PUT') await storage.setItemRaw('note', await bodyOf(event))
  return await storage.getItemRaw('note')
})
