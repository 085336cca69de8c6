import { cachedData } from '../../made.js'

export default async function Page() {
  return <p>{await cachedData('data')}</p>
}
