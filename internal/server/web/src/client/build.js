// Bundles the npm package's browser client into the Go package that serves it.

import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'

const entry = fileURLToPath(new URL('../../../../../sdk/js/src/script.ts', import.meta.url))
const [{ output }] = await build({
  configFile: false,
  logLevel: 'error',
  build: { write: false, target: 'es2020', lib: { entry, formats: ['iife'], name: 'usher' } },
})
writeFileSync(new URL('../../../feed/usher.js', import.meta.url), `// Built by make web.\n${output[0].code.trim()}\n`)
