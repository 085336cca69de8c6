import { revalidatePath, revalidateTag } from 'next/cache'

export function POST({ nextUrl: { searchParams: query } }) {
  if (query.has('path')) revalidatePath(query.get('path'))
  else revalidateTag(query.get('tag'), query.get('profile') ?? { expire: 0 })
  return new Response('done')
}
