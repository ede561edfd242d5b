export default {
  printWidth: 120,
  semi: false,
  singleQuote: true,
  plugins: [import.meta.resolve('prettier-plugin-svelte')],
}
