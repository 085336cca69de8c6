import { spawnSync } from 'node:child_process'
import { onPosix } from '../support/on-posix.js'
import { ROOT } from './repository.js'

onPosix('the deadline of a test file ends a synchronous loop, and the processes of that file', (t) => {
  // The child keeps the pipes open, so spawnSync returns only when it has ended too.
  const hangs = `
    require('node:child_process').spawn('sleep', ['3600'], { stdio: 'inherit' })
    import('./test/support/runner/file-deadline.mjs').then(() => { for (;;); })`
  const env = { ...process.env, TEST_DEADLINE_SECONDS: '0.1' }
  const { signal, stderr } = spawnSync(process.execPath, ['-e', hangs], { cwd: ROOT, env, encoding: 'utf8' })
  t.is(signal, 'SIGKILL')
  t.regex(stderr, /has not ended within 0.1 s/)
})
