// The entry point of the script that a gateway serves at /v1/usher.js.

import { createConnection } from './connection.js'
import type {} from './global.js'
import { followLife } from './life.js'

const [, base, query] = (document.currentScript as HTMLScriptElement).src.match(/(.*\/v1)\/usher\.js(\?.*)/)!
;(window.usher = createConnection(base!, query!, followLife()).usher).connect()
