/** Starts three local nodes and two replicas of the shop, as a demo. */
import { fork, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { createInterface } from 'node:readline'

const { PORT = '3000', ROTUNDA_PORT = '7400' } = process.env
const ROTUNDA_URL = [0, 1, 2].map((n) => `http://127.0.0.1:${Number(ROTUNDA_PORT) + n}`).join()
const SECRET = randomBytes(32).toString('hex')

// They stop when this process does.
const nodes = spawn('rotunda dev --stop-with-parent', { shell: true, stdio: ['pipe', 'pipe', 'inherit'] })
for await (const line of createInterface({ input: nodes.stdout })) {
  console.log(line)
  if (!line.startsWith('Ready to serve')) continue
  for (const n of [0, 1])
    fork('app.js', { env: { ...process.env, PORT: Number(PORT) + n, ROTUNDA_URL, SECRET } })
}
