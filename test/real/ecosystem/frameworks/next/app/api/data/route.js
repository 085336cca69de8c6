import { connection } from 'next/server'
import { cachedData } from '../../../made.js'

export async function GET() {
  await connection()
  return new Response(await cachedData('api/data'))
}
