// Minifies the browser client into the Go package that serves it.

import { readFileSync, writeFileSync } from 'node:fs'
import { minifySync } from 'vite'

const source = readFileSync(new URL('usher.js', import.meta.url), 'utf8')
const { code, errors } = minifySync('usher.js', source, { compress: { target: 'es2020' } })
if (errors.length) throw new Error(errors.map((error) => error.message).join('\n'))
writeFileSync(new URL('../../../feed/usher.js', import.meta.url), `// Built by make web.\n${code}\n`)
