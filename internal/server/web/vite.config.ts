import { svelte } from '@sveltejs/vite-plugin-svelte'
import { defineConfig } from 'vite'

// The built files are committed, and embedded by web.go: whoever runs Usher
// needs no Node. The same sources give the same bytes in any folder.
export default defineConfig({
  base: './',
  plugins: [svelte()],
  build: {
    target: 'es2022',
    assetsInlineLimit: 0, // the content security policy allows no data: URLs
    modulePreload: { polyfill: false },
    license: { fileName: 'LICENSES.md' }, // of what others wrote
    rollupOptions: { input: { shop: 'shop.html', console: 'console.html' } },
  },
})
