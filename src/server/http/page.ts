/**
 * Serves the dashboard's static files. They are public and hold no data; the dashboard fetches that from the ordinary
 * routes with the user's token. The files are read for every request, since requests are rare and a rebuild should
 * show at once.
 */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { DASHBOARD_FOLDER } from '../../common/package-files.js'
import type { Exchange } from './exchange.js'
import { matchesIfNoneMatch } from './representation.js'
import { defineRoute, type Route } from './route.js'
import { TEXT } from './schema.js'

/** Browsers get this for `GET /`. It has no trailing slash, so relative links work from both paths. */
export const PAGE_PATH = '/page'

const OK = 200
const NOT_MODIFIED = 304

/**
 * The Content-Security-Policy: only the node's own script and style, no forms, frames or HTML from strings, and
 * requests only to the node. The page may also probe any address for a member, since some join after it was loaded.
 */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self' http://*:*/health/live https://*:*/health/live",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

function file(name: string, type: string, summary: string): Route {
  return defineRoute({
    method: 'GET',
    operation: 'other',
    needs: 'nothing',
    summary,
    answers: {
      200: { content: { [type]: { schema: TEXT } } },
      304: { description: 'The file matches `If-None-Match`.' },
    },
    errors: ['NOT_FOUND'],
    work({ exchange }) {
      readFile(new URL(name, DASHBOARD_FOLDER)).then(
        (bytes) => exchange.attempt(() => send(exchange, type, bytes)),
        () => exchange.fail('NOT_FOUND', { message: MISSING, help: 'Leave rotunda out of the bundle.' }),
      )
    },
  })
}

const MISSING =
  'The files of the dashboard are not beside the code of this node: was it bundled without them?'

function send(exchange: Exchange, type: string, bytes: Uint8Array): void {
  const etag = `"${createHash('sha256').update(bytes).digest('base64url')}"`
  const headers = [
    ...[
      'Content-Type',
      `${type}; charset=utf-8`,
      'Cache-Control',
      'no-cache',
      'ETag',
      etag,
      'Vary',
      'Accept',
    ],
    ...['X-Content-Type-Options', 'nosniff', 'Referrer-Policy', 'no-referrer'],
    ...['Content-Security-Policy', POLICY],
  ]
  const known = exchange.request.fields['if-none-match']
  if (known !== undefined && matchesIfNoneMatch(known, etag)) exchange.send(NOT_MODIFIED, headers)
  else exchange.send(OK, headers, bytes)
}

export const PAGE_ROUTES: Readonly<Record<string, readonly Route[]>> = {
  [PAGE_PATH]: [file('index.html', 'text/html', 'The dashboard. `GET /` is the same for browsers')],
  [`${PAGE_PATH}/page.js`]: [file('page.js', 'text/javascript', 'Its script')],
  [`${PAGE_PATH}/page.css`]: [file('page.css', 'text/css', 'Its style')],
  [`${PAGE_PATH}/icon.svg`]: [file('icon.svg', 'image/svg+xml', 'Its icon')],
}
