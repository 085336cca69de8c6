/**
 * Loaded into each node of the `honest` benchmark. With the query `?off`, admission never lowers its limit. The other
 * nodes load it too, because it replaces the bundle by single modules.
 */
import { plant } from '../../../test/generated/sim/canary-hooks.js'

const NO_ADMISSION = {
  file: 'src/node/5-requests/admission.js',
  find: 'least: limits.minAdmittedRequests',
  replace: 'least: limits.requestsInFlight',
}

plant(new URL(import.meta.url).search === '?off' ? [NO_ADMISSION] : [])
