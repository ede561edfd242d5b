/** How people, or events, lie on either side of a number that is being chosen. */

export interface Bar {
  label: string // under it
  of: string // the same in full
  both: number // by what was and by what is chosen
  added: number // by what is chosen alone
  lost: number // by what was alone
  neither: number
}

type Given = Record<string, unknown>

const barsMax = 8

/** What must hold of a number: an operator and a number alone, or a mapping. */
export const given = (v: unknown): Given | undefined => (v === undefined ? undefined : typeof v === 'number' ? (v === 0 ? { eq: 0 } : { gte: v }) : v && typeof v === 'object' && !Array.isArray(v) ? (v as Given) : undefined)

const limits = (g?: Given): number[] => Object.values(g ?? {}).flat().filter((n): n is number => typeof n === 'number')

export function meets(n: number, g?: Given): boolean {
  if (!g) return false
  return Object.entries(g).every(([op, v]) => {
    if (op === 'between' && Array.isArray(v)) return n >= Number(v[0]) && n <= Number(v[1])
    if (op === 'in' && Array.isArray(v)) return v.includes(n)
    if (typeof v !== 'number') return op === 'exists' ? v === true : false
    return { gte: n >= v, gt: n > v, lte: n <= v, lt: n < v, eq: n === v, neq: n !== v }[op] ?? false
  })
}

/** Numbers with how many have them, as bars; a limit that is chosen stands between two. */
export function bars(all: [number, number][], was: Given | undefined, is: Given | undefined, times: boolean): Bar[] {
  const bounds = [...limits(was), ...limits(is)]
  const from = edges(all, bounds, times, meets(0, was) || meets(0, is))
  const short = (n: number) => new Intl.NumberFormat('en', { notation: n >= 10_000 ? 'compact' : 'standard', maximumFractionDigits: n < 10 ? 2 : 0 }).format(n)
  const often = (n: number) => (n === 0 ? 'never' : n === 1 ? 'once' : `${n} times`)
  const out = from.map((n, i): Bar => {
    const last = i === from.length - 1
    const one = times && (last || from[i + 1] === n + 1)
    const label = one ? (last ? `${n} or more` : often(n)) : short(n)
    return { label, of: one ? label : last ? `${short(n)} or more` : `${short(n)} to ${short(from[i + 1]!)}`, both: 0, added: 0, lost: 0, neither: 0 }
  })
  for (const [n, people] of all) {
    const at = from.filter((edge) => n >= edge).length - 1
    const bar = out[at < 0 && !times ? 0 : at] // who never did it is not shown where that is not meant
    const [before, now] = [meets(n, was), meets(n, is)]
    if (bar) bar[before && now ? 'both' : now ? 'added' : before ? 'lost' : 'neither'] += people
  }
  return out
}

function edges(all: [number, number][], bounds: number[], times: boolean, never: boolean): number[] {
  const most = Math.max(0, ...bounds)
  const first = times && !never ? 1 : 0
  if (times && most < barsMax) return Array.from({ length: Math.max(4, most + 1) + 1 - first }, (_, i) => i + first)
  const numbers = all.map(([n]) => n)
  const least = Math.min(0, ...numbers)
  if (most > 0 && least === 0) {
    const step = times ? Math.ceil(most / 4) : most / 4
    return Array.from({ length: barsMax }, (_, i) => most + (i - 4) * step).map((n) => Math.max(n, first)).filter((n, i, ns) => n !== ns[i - 1])
  }
  const step = (Math.max(0, ...numbers) - least) / barsMax || 1
  return Array.from({ length: barsMax }, (_, i) => least + i * step)
}
