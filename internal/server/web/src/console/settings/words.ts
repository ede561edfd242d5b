export const day = (time: string) =>
  new Date(time).toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year: 'numeric' })

/** The distinct lines of a text that are not blank. */
export const lines = (text: string) => [...new Set(text.split('\n').map((line) => line.trim()))].filter(Boolean)

/** The text by which a destination or a sync refers to a stored secret. */
export const secretReference = (name: string) => `\${secret:${name}}`
