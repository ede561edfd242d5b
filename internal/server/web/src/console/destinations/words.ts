import type { Schemas } from '../api'
import { instantText } from '../timing/dates'
import { quoted } from '../words'

export type Status = Schemas['DestinationStatus']

export const presets = [
  ['http', 'HTTP endpoint'],
  ['segment', 'Segment'],
  ['braze', 'Braze'],
  ['klaviyo', 'Klaviyo'],
  ['fcm', 'Firebase Cloud Messaging'],
] as const

/** The hosts that receive a vendor's credentials if the destination has no URL. */
const vendorHosts: Record<string, string> = {
  segment: 'api.segment.io',
  klaviyo: 'a.klaviyo.com',
  fcm: 'fcm.googleapis.com',
}

/** Returns the hosts that a destination's secret must be bound to. */
export function hostsOf(to: string, url: string): string[] {
  const [, scheme, host] = /^(https?):\/\/(?:[^/?#]*@)?([^/?#${]+)/.exec(url.trim()) ?? []
  const receiver = host ? (scheme === 'http' ? `http://${host}` : host) : vendorHosts[to]
  return [...(receiver ? [receiver] : []), ...(to === 'fcm' ? ['oauth2.googleapis.com'] : [])]
}

/** The body formats of the presets that have several. */
export const bodies: Record<string, [body: string, label: string][]> = {
  http: [
    ['usher', 'Plain JSON'],
    ['segment', 'A Segment track call'],
  ],
  segment: [
    ['track', 'An event (track)'],
    ['identify', 'A trait (identify)'],
  ],
  braze: [
    ['attribute', 'A custom attribute'],
    ['event', 'A custom event'],
  ],
}

/** Field names that mean something to the receiver, by body format or else by preset. */
export const exampleFields: Record<string, string[]> = {
  usher: ['user.email'],
  segment: ['event', 'properties.cart'],
  track: ['event', 'properties.cart'],
  identify: ['traits.email'],
  attribute: ['email', 'first_name'],
  event: ['name', 'email', 'properties.cart'],
  klaviyo: ['metric', 'profile.email', 'properties.cart'],
  fcm: ['token', 'notification.title', 'notification.body'],
}

export const presetName = (to = 'http') =>
  to === 'workers' ? 'Worker group' : (presets.find(([name]) => name === to)?.[1] ?? to)

export const states: Record<Status['state'], { label: string; tone: string; meaning?: string }> = {
  running: { label: 'Running', tone: 'good' },
  throttled: {
    label: 'Throttled',
    tone: 'slow',
    meaning: 'The receiver asked for a pause. Sending resumes by itself.',
  },
  paused: { label: 'Paused', tone: 'slow', meaning: 'Nothing is sent. Transitions are kept until you resume.' },
  outage: { label: 'Outage', tone: 'bad', meaning: 'The receiver is failing. Transitions are kept until it recovers.' },
  blocked: {
    label: 'Blocked',
    tone: 'bad',
    meaning: 'The credentials or the address were refused. Transitions are kept until that is corrected.',
  },
  disabled: {
    label: 'Disabled',
    tone: 'bad',
    meaning: 'The receiver responded 410 Gone. Resume or edit to try again.',
  },
  stopped: { label: 'Stopped', tone: 'bad', meaning: 'No node is running this destination.' },
}

/** The label and tone of each outcome. */
export const outcomes = {
  delivered: ['Delivered', 'good'],
  pending: ['Pending', 'slow'],
  skipped: ['Skipped', ''],
  failed: ['Failed', 'bad'],
} as const

const skips: Record<string, string> = {
  left: 'Left the audience before the message was sent',
  expired: 'The entry was older than the maximum age',
  rule_changed: 'Entered because the audience was created or edited',
  reconciled: 'Entered because of a repair',
  imported: 'Entered because of an imported or old event',
  merged: 'The membership continues under another ID',
  anonymous: 'An anonymous visitor. Either the destination takes only known users, or several people share this ID',
  erased: 'The user was erased',
  superseded: 'A later entry or exit replaced it',
  discarded: 'An operator skipped it',
  no_address: 'No verified address. Send it from your server or a source',
  bad_address: 'The vendor cannot use the address. A phone number may lack its country code',
  suppressed: 'The address is blocked, as after a bounce or a complaint',
  not_required_member: 'Not in the audience under “Only to members of”',
  no_consent: 'Has not agreed to these messages, or has opted out',
  excluded: 'On the channel’s “Never send to” list',
  limit_reached: 'Already had as many messages as the channel allows',
  duplicate_address: 'Another ID with the same address came first',
  unregistered: 'The app was uninstalled, or its token has expired',
}

/** `scope` is that of the audience, if the reason stands for several entries. */
export function skipReason(reason: string, scope?: string): string {
  if (scope && reason === 'no_address')
    return 'No verified address, or no owner (for example, because it was created before the launch)'
  return skips[reason] ?? reason
}

/** Returns why a delivery was skipped. */
export const skipOf = ({ reason = '', ownerless }: Schemas['DestinationDelivery']): string =>
  ownerless ? 'Had no owner to send to, for example because it was created before the launch' : skipReason(reason)

/** Explains an outcome. The start of the sending hours is on the recipient's clock. */
export function reasonOf(delivery: Schemas['DestinationDelivery']): string {
  const { outcome, reason = '', dueAt, zone } = delivery
  if (outcome === 'skipped') return skipOf(delivery)
  if (reason === 'quiet_hours' && dueAt)
    return `Outside the sending hours: waits until ${instantText(Date.parse(dueAt), zone)}`
  return quoted(reason)
}

export const destination = (name: string) => `#/destinations/${encodeURIComponent(name)}`
