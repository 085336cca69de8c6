/**
 * Replaces dist/src/client/browser.js by one module with all of the client, which minifies better.
 *
 * An application's minifier must keep the names of properties, and keeps constants in variables. Here the properties
 * that no program sees get short names, and constants are put in place. The result is not minified:
 * functions and classes keep their names in stack traces.
 */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'
import { ROOT } from './run.mjs'

/**
 * A name belongs here only if no message of a node, no built-in object, and nothing that a program gives or gets has
 * it, and if the code never spells it in quotes. test/conformance/client-bundle.test.ts checks the last.
 */
export const INTERNAL_NAMES = `
  abandon admit afterTurn ask awaits callWindow capacity capacityChanged charge checkHello choose connectErrors connections
  closed credit hello emit endMs enter expiry failures fields forget group hasCapacity hasPool hasToken heldBytes holds inFlight
  isChanging isExhausted isFar isReachable isSent isStale isStalled isSuspected isUsable isWrite isolatesRequests job
  lastError lastHeardMs latencyOf later leave leftMs mapHead mayHaveBegun mayTry member minMs monotonicMs notBeforeMs
  notified onClose openSocket opened ownersOf platform probe queueOf received record release requeue resume retire
  runChange sinceMs stalled state stopListening take target targets tell terminate timer traced tried unsentBytes urls
  wait wasOpen withSignal work`
  .trim()
  .split(/\s+/)

/** A constant of a module whose value is a text, or is made of number literals. */
const CONSTANT = /^var ([A-Z][A-Z_\d]+) = (\d[\d.e */-]*|"[^"]*");\n/gm

function withConstantsInPlace(code) {
  const values = new Map([...code.matchAll(CONSTANT)].map(([, name, value]) => [name, value]))
  // Texts in double quotes are matched only to be skipped: the code of an error looks like a constant.
  return code
    .replace(CONSTANT, '')
    .replace(/"\w+"|\b[A-Z][A-Z_\d]+\b/g, (name) => (values.has(name) ? `(${values.get(name)})` : name))
    .replaceAll('Number.POSITIVE_INFINITY', 'Infinity')
}

/** Function declarations are hoisted anyway. Side by side they compress better. */
function withFunctionsFirst(code) {
  const declaration = /^(async )?function\b.*\n( .*\n|\}\).*\n)*\}\n/gm
  return code.match(declaration).join('') + code.replace(declaration, '')
}

export async function bundleBrowserClient() {
  const { outputFiles } = await build({
    entryPoints: ['src/client/browser.ts'],
    absWorkingDir: ROOT,
    bundle: true,
    format: 'esm',
    target: 'es2023',
    mangleProps: new RegExp(`^(${INTERNAL_NAMES.join('|')})$`),
    write: false,
    logLevel: 'warning',
  })
  writeFileSync(
    path.join(ROOT, 'dist', 'src', 'client', 'browser.js'),
    withFunctionsFirst(withConstantsInPlace(outputFiles[0].text)),
  )
}
