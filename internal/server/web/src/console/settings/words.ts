export const day = (time: string) =>
  new Date(time).toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year: 'numeric' })

/** The distinct lines of a text that are not blank. */
export const lines = (text: string) => [...new Set(text.split('\n').map((line) => line.trim()))].filter(Boolean)

/** The text by which a destination or a sync refers to a stored secret. */
export const secretReference = (name: string) => `\${secret:${name}}`

/** A write key's switches, each with its label in the form and in the list. */
export const keySwitches = [
  ['parseUserAgent', 'Add device, browser and OS', 'Adds devices'],
  ['copyTimezone', 'Learn each person’s time zone', 'Learns time zones'],
  ['dropCrawlers', 'Drop events from bots', 'Drops bots'],
  ['dropEchoes', 'Drop Usher’s own calls when a vendor sends them back', 'Drops echoes'],
] as const
