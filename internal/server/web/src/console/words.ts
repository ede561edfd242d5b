// Times in the reader's zone, to the second.

const two = (n: number) => String(n).padStart(2, '0')

export function clock(ms: number): string {
  const d = new Date(ms)
  return `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}`
}

/** An instant as it is read now: the time alone if it is today. */
export function when(ms: number, now = Date.now()): string {
  return new Date(ms).toDateString() === new Date(now).toDateString() ? clock(ms) : dated(ms)
}

/** An instant with its day, such as 17 Dec 14:32:07. */
export const dated = (ms: number) => `${new Date(ms).toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })} ${clock(ms)}`

export function span(ms: number): string {
  const s = Math.max(0, Math.round(ms / 1000))
  if (s < 60) return `${s} s`
  if (s < 3600) return s % 60 ? `${Math.floor(s / 60)} min ${s % 60} s` : `${s / 60} min`
  if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`
  return `${Math.floor(s / 86400)} d ${Math.floor((s % 86400) / 3600)} h`
}

/** A span that grows while it is read: whole minutes, once it is one. */
export const roughly = (ms: number) => span(ms < 60_000 ? ms : 60_000 * Math.round(ms / 60_000))

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const tenth = new Intl.NumberFormat('en', { maximumFractionDigits: 1, minimumFractionDigits: 1 })

export const number = (n: number) => whole.format(n)

export const rate = (n: number) => (n >= 100 || n === 0 ? whole.format(n) : tenth.format(n))

/** Milliseconds to two digits: more is not known. */
export const milliseconds = (ms: number) => (ms < 10 ? ms.toFixed(1) : whole.format(Number(ms.toPrecision(2)))) + ' ms'

const patience = 10_000 // ms

/** Follows how much waits, and tells whether it has not become less for some seconds. */
export function waiting(): (n: number) => boolean {
  let [last, since] = [0, 0]
  return (n) => {
    if (n === 0 || n < last || !since) since = Date.now()
    last = n
    return Date.now() - since >= patience
  }
}

export const count = (n: number, noun: string) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`

/** A key, cut in the middle: the ends of keys differ. */
export function short(key: string, most = 28): string {
  const all = [...key]
  return all.length <= most ? key : all.slice(0, most - 10).join('') + '…' + all.slice(-9).join('')
}

/** What made something happen, where no event has a name for it. */
export function cause(cause: string): string {
  const words: Record<string, string> = {
    traits: 'Traits changed',
    window: 'Time window expired',
    deadline: 'Timer fired',
    session_end: 'Session ended',
    rule_changed: 'Definition changed',
    merge: 'Identity merge',
    import: 'Past events imported',
    reconciled: 'Reconciled after data loss',
    expired: 'Anonymous visitor expired',
    changed: 'Carried value changed',
  }
  return words[cause] ?? 'Event'
}

/** Why a message could not be used. */
export function unusable(reason: string): string {
  const words: Record<string, string> = {
    not_json: 'Malformed message',
    no_key: 'Missing user ID',
    misrouted: 'User ID does not match the subject',
    too_large: 'Payload too large',
    too_deep: 'Payload nested too deeply',
    bad_timestamp: 'Invalid timestamp',
    bad_number: 'Invalid number',
    bad_subject: 'Invalid subject',
    unknown_type: 'Unknown event type',
    sign_in_refused: 'Identity merge refused',
    panic: 'Internal error',
  }
  return words[reason] ?? reason.replaceAll('_', ' ').replace(/^./, (c) => c.toUpperCase()).replace(/\bid\b/, 'ID')
}

export const byTime = (cause: string) => cause === 'window' || cause === 'deadline' || cause === 'session_end' || cause === 'expired'

export function value(v: unknown): string {
  if (v === null || v === undefined) return 'not set'
  return typeof v === 'string' ? v : JSON.stringify(v)
}

/** What a condition has found. A formula's variables and a list's rows are spelled out, in place of their JSON. */
export function found(v: unknown): string {
  const isObject = (x: unknown): x is object => typeof x === 'object' && x !== null && !Array.isArray(x)
  const isRows = (x: unknown): x is object[] => Array.isArray(x) && x.length > 0 && x.every(isObject)
  const row = (r: object): string => `(${Object.entries(r).map(([name, cell]) => `${name} ${value(cell)}`).join(', ')})`
  if (isRows(v)) return v.map(row).join(', ')
  return isObject(v) && Object.values(v).some(isRows) ? Object.entries(v).map(([name, x]) => `${name}: ${found(x)}`).join('; ') : value(v)
}

const units: Record<string, string> = { d: 'd', h: 'h', m: 'min', s: 's', ms: 'ms' }

/** A condition as the node names it, such as "event Product Added where price >= 100 within 2m", in plainer words. */
export function plainly(condition: string): string {
  return condition
    .replace(/^formula current_products != null && viewed_prices .*/s, 'a viewed product costs less now')
    .replace(/^formula current_products != null && cart_quantities .*/s, 'a product in the cart can be bought')
    .replace(/^model (\S+) by /, '$1, identified by ')
    .replace(/^sequence /, '')
    .replace(/(^|\b(?:since|then|of|no|not|held|sequence|identified by) )(event|trait) (?=\S)/g, '$1')
    .replace(/\b(within|for|last) ((?:\d+(?:ms|[dhms]))+)(?=$| |,)/g, (_, word: string, long: string) => `${word} ${long.replace(/(\d+)(ms|[dhms])/g, (_, n: string, unit: string) => `${n} ${units[unit]} `).trim()}`)
    .replace(/ within lifetime/g, ' at any time')
    .replace(/ (>=|<=|>|<|!=|=) (?=\S)/g, (_, sign: string) => ` ${signs[sign]} `)
}

/** What time alone did to a condition: "no Order Completed for 2 min", or "Pricing is 10 min old". */
export function elapsed(condition: string, entered: boolean): string {
  const words = plainly(condition)
  const absence = /\bno \S.*? for \d+ \w+(?: \d+ \w+)*/.exec(words)
  if (entered && absence) return absence[0]
  const window = /^(?:page |screen )?(.+?)(?: where .+)? within (\d+ \w+(?: \d+ \w+)*)/.exec(words)
  if (!entered && window) return `${window[1]} is ${window[2]} old`
  return entered ? words : 'Time window expired'
}

const signs: Record<string, string> = { '>=': 'is at least', '<=': 'is at most', '>': 'is greater than', '<': 'is less than', '=': 'is', '!=': 'is not' }

/** What a value has to be, such as ">= 3" or "in [free, trial]". */
export function needed(needs: string): string {
  return plainly(' ' + needs)
    .trim()
    .replace(/^is |\bis (?=at |greater |less )/g, '')
    .replace(/^exists (true|false)/, (_, set: string) => (set === 'true' ? 'any value' : 'missing'))
    .replace(/^(not )?blank$/, (_, not?: string) => (not ? 'a value that is not empty' : 'not set'))
    .replace(/(?<=^| and )[a-z_]+(?= )/g, (operator) => operator.replaceAll('_', ' '))
    .replace(/\bin \[(.*?)\]/g, (_, list: string) => list.replace(/, ([^,]*)$/, ' or $1'))
}

/** Why somebody entered: a condition with what was observed. */
export function observation(condition: string, observed: unknown): string {
  const did = /^(?:event|page|screen) (.+?)(?= where | within | since |$)(.*)$/.exec(condition)
  if (did) return did[1] + (observed === 1 || observed === undefined ? '' : ` ${value(observed)} times`) + plainly(did[2]!)
  if (condition.startsWith('trait ')) return `${condition.slice(6)} is ${value(observed)}`
  return plainly(condition)
}

/** A node's message with quotation marks in place of the backticks that suit a terminal. */
export const quoted = (text: string) => text.replace(/`([^`\n]+)`/g, '“$1”')

/** A node's message as a sentence. */
export function sentence(text = ''): string {
  const plain = quoted(text.trim()).replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase())
  return plain && !/[.?!]$/.test(plain) ? plain + '.' : plain
}
