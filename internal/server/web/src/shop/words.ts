import { elapsed, observation } from '../console/words'
import type { Told } from './visitor.svelte'

export function milliseconds(ms: number): string {
  return ms < 10 ? ms.toFixed(1) + ' ms' : Math.round(ms) + ' ms'
}

export function span(ms: number): string {
  const s = Math.max(0, Math.ceil(ms / 1000))
  return (s < 60 ? `${s} s` : `${Math.floor(s / 60)} min ${s % 60} s`).replaceAll(' ', '\u00a0')
}

export function clock(ms: number): string {
  const d = new Date(ms)
  const two = (n: number) => String(n).padStart(2, '0')
  return `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}.${String(d.getMilliseconds()).padStart(3, '0')}`
}

/** What the panel says of an audience. */
export interface Words {
  name: string
  not: string // why you are not in it
  in: string // why you are
  entered: string
  byTime?: string // what had to happen by itself
}

/** The audiences that change this page, in the order in which they are tried. */
export const ours: Readonly<Record<string, Words>> = {
  'high-intent-free-plan': {
    name: 'High intent, free plan',
    not: 'fewer than 3 Pricing views',
    in: '3 Pricing views within 2 min',
    entered: 'third view within 2 min',
  },
  'hesitating-at-checkout': {
    name: 'Hesitating at the checkout',
    not: 'no unfinished checkout',
    in: '10 s without an order',
    entered: 'no order within 10 s of starting checkout',
    byTime: 'No order for 10 s',
  },
  'unpaid-cart': {
    name: 'Unpaid cart',
    not: 'cart is empty',
    in: 'unpaid item worth €50 or more',
    entered: 'added an item worth €50 or more',
  },
}

/** The name of any audience: those of the simulated visitors are open to you, too. */
export function nameOf(audience: string): string {
  return ours[audience]?.name ?? audience.replaceAll('-', ' ').replace(/^./, (c) => c.toUpperCase())
}

export function reason(change: Told): string {
  const why = change.because?.find((r) => r.true)
  if (change.type === 'entered') return ours[change.audience]?.entered ?? (why ? observation(why.condition, why.observed) : '')
  return change.event ? `ended by ${change.event}` : ''
}

/** What time alone did. */
export function passed(change: Told): string {
  const entered = change.type === 'entered'
  const turned = change.because?.find((r) => r.true === entered)
  return (entered && ours[change.audience]?.byTime) || (turned ? elapsed(turned.condition, entered) : 'Time window expired')
}
