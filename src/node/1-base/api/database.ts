import type { Administration } from './administration.js'
import type { DataRequests } from './requests.js'

/** The node as the server sees it. */
export interface Database extends DataRequests, Administration {}
