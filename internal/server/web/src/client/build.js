// Bundles the npm package's scripts into the Go packages that serve them.

import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'

const root = new URL('../../../../../', import.meta.url)
for (const [source, file, target] of [
  ['script.ts', 'internal/server/feed/usher.js', 'es2020'],
  ['plugin.ts', 'bus/gateway/plugin.js', 'es2019'],
]) {
  const lib = { entry: fileURLToPath(new URL(`sdk/js/src/${source}`, root)), formats: ['iife'], name: 'usher' }
  const [{ output }] = await build({ configFile: false, logLevel: 'error', build: { write: false, target, lib } })
  writeFileSync(new URL(file, root), `// Built by make web.\n${output[0].code.trim()}\n`)
}
