// For pages that load /v1/usher.js: import type {} from '@usher-audiences/sdk/global'

import type { Usher } from './types.js'

declare global {
  interface Window {
    usher: Usher
  }
  const usher: Usher
}
