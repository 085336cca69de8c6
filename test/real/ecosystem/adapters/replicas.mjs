/** Processes of an application, and what tests do with them. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

export async function until(description, condition) {
  for (const endMs = Date.now() + 60_000; !(await condition()); await sleep(10))
    if (Date.now() > endMs) throw new Error(`not within a minute: ${description}`)
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  await new Promise((resolve) => server.close(resolve))
  return port
}

/** Runs `file` with PORT, REPLICA and ROTUNDA_URL for each name. Resolves with their URLs once they answer. `after` takes what stops them. */
export function startReplicas(after, file, cluster, names) {
  const start = async (name) => {
    const port = await freePort()
    const addresses = {
      PORT: port,
      HOST: '127.0.0.1',
      HOSTNAME: '127.0.0.1',
      ROTUNDA_URL: cluster.urls.join(),
    }
    const env = { ...process.env, ...addresses, REPLICA: name, NODE_ENV: 'production' }
    const child = spawn(process.execPath, [file], { env, stdio: ['ignore', 'ignore', 'inherit'] })
    after(() => child.kill('SIGKILL'))
    const url = `http://127.0.0.1:${port}`
    await until(`${name} answers`, () => {
      if (child.exitCode !== null) throw new Error(`${name} has ended with ${child.exitCode}`)
      return fetch(`${url}/ready`).catch(() => false)
    })
    return url
  }
  return Promise.all(names.map(start))
}

/** Sends 30 requests at once, to the replicas in turn. Resolves with how often each status came. */
export async function burst(urls, path, options) {
  const answers = await Promise.all(
    Array.from({ length: 30 }, (_, n) => fetch(urls[n % urls.length] + path, options)),
  )
  const counts = {}
  for (const { status } of answers) counts[status] = (counts[status] ?? 0) + 1
  return counts
}

/** Writes the first code under a heading of the manual into a module that has `db` and exports `name`. */
export function writeRecipe(heading, name, file) {
  const code = readFileSync('rate-limits.md', 'utf8')
    .split(`# ${heading}\n`)[1]
    .match(/```js\n(.*?)```/s)[1]
  const open = "import { open } from 'rotunda/client'\nconst db = open(process.env.ROTUNDA_URL.split(','))\n"
  writeFileSync(file, `${open}${code}export { ${name} }\n`)
}
