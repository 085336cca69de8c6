import { cacheTag } from 'next/cache'
import { made } from '../../made.js'

export default async function Page() {
  'use cache'
  cacheTag('cached')
  return <p>{made()}</p>
}
