// Time zones, as the language's `tz` has them.

/** An IANA name, or the trait that holds each person's, with a fallback. A missing zone or fallback is UTC. */
export type Zone = string | { trait: string; else?: string }

/** The trait into which write keys copy `context.timezone`. */
export const zoneTrait = 'timezone'

export const localZone = (): string => Intl.DateTimeFormat().resolvedOptions().timeZone

export const ownZone = (): Zone => ({ trait: zoneTrait, else: localZone() })

export const isPersonal = (zone?: Zone): zone is Exclude<Zone, string> => typeof zone === 'object' && zone !== null

/** Returns the name of a fixed zone, or of a personal zone's fallback. */
export const fixedZone = (zone?: Zone): string => String((isPersonal(zone) ? zone.else : zone) || 'UTC')

export const zoneLabel = (name: string): string => name.replaceAll('_', ' ')

export function zoneText(zone?: Zone): string {
  const name = fixedZone(zone)
  const fixed = name === 'UTC' ? name : `${zoneLabel(name)} time`
  if (!isPersonal(zone)) return fixed
  const own = zone.trait === zoneTrait ? 'each person’s time zone' : `the time zone in the trait ${zone.trait}`
  return `${own}, or else ${fixed}`
}

/** Corrects a text with a personal zone for an audience of entities, each of which reads its own trait. */
export const zoneInScope = (text: string, scope: string): string =>
  text.replace('each person’s time zone', `each ${scope || 'person'}’s time zone`)
