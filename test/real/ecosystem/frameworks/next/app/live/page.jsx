import { cacheTag } from 'next/cache'
import { connection } from 'next/server'
import { Suspense } from 'react'

async function cached() {
  'use cache: remote'
  cacheTag('live')
  // Not `made()`: Next.js puts the environment variables that a function reads into its key.
  return `made:live:${Math.random()};`
}

async function Live() {
  await connection()
  return <p>{await cached()}</p>
}

export default function Page() {
  return (
    <Suspense>
      <Live />
    </Suspense>
  )
}
