/** Starts three local nodes and the application, as a demo. */
import { spawn } from 'node:child_process'

// They stop when this process does.
spawn('rotunda dev --stop-with-parent', { shell: true, stdio: ['pipe', 'inherit', 'inherit'] })
await import('./app.js')
