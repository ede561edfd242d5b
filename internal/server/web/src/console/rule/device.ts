// Conditions on a person's device, app and country. They read the last page or screen, because `context:` reads the
// latest event, and a backend's events have no such context. describe_campaign.go in the node has the same words.

import { isMapping, type Mapping, same } from './text'

export const views: Record<string, string> = { page: 'page on the site', screen: 'screen in the app' }

const fields = [
  { path: 'device.type', noun: 'a device type', example: 'mobile' },
  { path: 'os.name', noun: 'an operating system', example: 'iOS' },
  { path: 'app.version', noun: 'an app version', example: '2.10.0' },
  { path: 'location.country', noun: 'a country', example: 'DE' },
]

export const lastViewed = (path: string, type: string): Mapping => ({
  last: `context.${path}`,
  of: { type },
  within: '30d',
})

/** Returns the field and the kind of view that a condition reads, if `lastViewed` can have made it. */
export function viewedField(c: Mapping) {
  const field = fields.find(({ path }) => c.last === `context.${path}`)
  const view = Object.keys(views).find((type) => same(c.of, { type }))
  return field && view ? { ...field, view } : undefined
}

/** Makes a new condition read screens, if the recent calls have those and no pages. */
export function forPlatform(condition: unknown, recent: { type: string }[]): unknown {
  const has = (type: string) => recent.some((call) => call.type === type)
  const onlyApp = has('screen') && !has('page')
  return onlyApp && isMapping(condition) && viewedField(condition)
    ? { ...condition, of: { type: 'screen' } }
    : condition
}

/** Returns what browsers misreport in a field of the context, or an empty text. */
export function userAgentCaveat(path: string): string {
  switch (path.replace(/^context\./, '')) {
    case 'device.type':
    case 'os.name':
      return 'In a browser, an iPad reads as a desktop with Mac OS X.'
    case 'os.version':
      return 'Browsers have frozen this version: iOS 26 reads as 18.7, and current Android as 10.'
    default:
      return ''
  }
}
