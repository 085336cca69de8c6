import { cachedData } from '../../made.js'

export default async function Page() {
  return <p title={`rendered:${process.env.REPLICA};`}>{(await cachedData('big')) + 'x'.repeat(923_000)}</p>
}
