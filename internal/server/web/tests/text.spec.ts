import { expect, test } from '@playwright/test'
import { append, join, read, remove, rename, set } from '../src/console/rule/text'
import { bars } from '../src/console/rule/sides'
import { elapsed, needed, observation, plainly } from '../src/console/words'

const text = `# why this audience
audience: a
name: High intent   # shown
when:
  all:
    - page: Pricing      # the prices
      count: {gte: 3}
      within: 10m
    # free ones
    - trait: plan
      in: [free, trial]
linger: 30s # calm
`
const short = 'audience: a\nwhen: {event: X, where: {price: 3}} # c\n'

/** What a change took away and put in, line by line; all others are as they were. */
function difference(before: string, after: string): string[] {
  const [old, now] = [before.split('\n'), after.split('\n')]
  return [...old.filter((l) => !now.includes(l)).map((l) => '-' + l), ...now.filter((l) => !old.includes(l)).map((l) => '+' + l)]
}

test('a change touches its own lines alone', () => {
  const changes: [string, string, string[]][] = [
    [text, set(text, ['when', 'all', 0, 'count'], { gte: 2 }), ['-      count: {gte: 3}', '+      count: {gte: 2}']],
    [text, set(text, ['when', 'all', 0, 'since'], 'Order Completed'), ['+      since: Order Completed']],
    [text, set(text, ['name'], 'Low intent'), ['-name: High intent   # shown', '+name: Low intent   # shown']],
    [text, set(text, ['status'], 'paused'), ['+status: paused']],
    [text, append(text, ['when', 'all'], { event: 'X', within: '5m' }), ['+    - event: X', '+      within: 5m']],
    [text, remove(text, ['when', 'all', 0, 'count']), ['-      count: {gte: 3}']],
    [text, remove(text, ['linger']), ['-linger: 30s # calm']],
    [text, remove(text, ['when', 'all', 1]), ['-    - trait: plan', '-      in: [free, trial]']],
    [text, rename(text, ['when'], 'all', 'any'), ['-  all:', '+  any:']],
    [text, join(text, ['when', 'all', 1], 'any', { event: 'Y' }), ['-    - trait: plan', '-      in: [free, trial]', '+    - any:', '+        - trait: plan', '+          in: [free, trial]', '+        - event: Y']],
    [short, set(short, ['when', 'within'], '5m'), ['-when: {event: X, where: {price: 3}} # c', '+when: {event: X, where: {price: 3}, within: 5m} # c']],
    [short, remove(short, ['when', 'where']), ['-when: {event: X, where: {price: 3}} # c', '+when: {event: X} # c']],
    [short, join(short, ['when'], 'all', { event: 'Y' }), ['-when: {event: X, where: {price: 3}} # c', '+when:', '+  all:', '+    - {event: X, where: {price: 3}} # c', '+    - event: Y']],
  ]
  for (const [before, after, want] of changes) expect(difference(before, after)).toEqual(want)
})

test('a rule is begun, and taken away again', () => {
  const empty = 'audience: a # mine\nwhen:\n'
  const begun = set(empty, ['when'], { event: 'X', where: { price: { gte: 2 } } })
  expect(begun).toBe('audience: a # mine\nwhen:\n  event: X\n  where: {price: {gte: 2}}\n')
  expect(read(set(begun, ['when'], null)).toJS()).toEqual({ audience: 'a', when: null })
  const one = 'audience: a\nwhen:\n  all:\n    - event: X # only this\n'
  expect(read(remove(one, ['when', 'all', 0])).toJS()).toEqual({ audience: 'a', when: { all: [] } })
})

test('what stands in quotes, folds or aliases is not broken', () => {
  const odd = 'audience: a\ndescription: >\n  many\n  words\nwhen:\n  any:\n    - &x {event: "A: b", within: 5m}\n    - *x\nname: "a # b"\n'
  for (const after of [set(odd, ['name'], 'it\'s: "so"'), set(odd, ['when', 'any', 0, 'event'], '# no comment'), set(odd, ['description'], 'few'), append(odd, ['when', 'any'], { event: 'yes' })]) expect(read(after).errors).toEqual([])
  expect(read(set(odd, ['name'], 'it\'s: "so"')).toJS().name).toBe('it\'s: "so"')
  expect(read(set(odd, ['description'], 'few')).toJS()).toMatchObject({ description: 'few', name: 'a # b', when: { any: [{ event: 'A: b' }, { event: 'A: b' }] } })
})

test('conditions in plain words', () => {
  const plain: Record<string, string> = {
    'event Product Added where price >= 100 since event Order Completed': 'Product Added where price is at least 100 since Order Completed',
    'page Pricing within 1h30m': 'page Pricing within 1 h 30 min',
    'sequence event Checkout Started, then no event Order Completed for 10s': 'Checkout Started, then no Order Completed for 10 s',
    'sum price of event Product Added within lifetime': 'sum price of Product Added at any time',
    event: 'event',
  }
  for (const [condition, words] of Object.entries(plain)) expect(plainly(condition)).toBe(words)
  expect([needed('>= 3'), needed('in [free, trial]'), needed('= pro'), needed('member')]).toEqual(['at least 3', 'free or trial', 'pro', 'member'])
  expect(observation('page Pricing within 2m', 3)).toBe('Pricing 3 times within 2 min')
  expect(observation('event Order Completed', 1)).toBe('Order Completed')
  expect(observation('trait plan', 'trial')).toBe('plan is trial')
})

test('what time alone did has words', () => {
  expect(elapsed('sequence event Checkout Started, then no event Order Completed for 1m30s', true)).toBe('no Order Completed for 1 min 30 s')
  expect(elapsed('page Pricing within 10m since event Order Completed', false)).toBe('Pricing is 10 min old')
  expect(elapsed('event Product Added where price >= 50 within 15m', false)).toBe('Product Added is 15 min old')
  expect(elapsed('session pages', false)).toBe('Time window expired')
})

test('people lie on either side of a number', () => {
  const looked: [number, number][] = [[0, 900], [1, 152], [2, 88], [3, 86], [4, 50], [7, 40]]
  const often = bars(looked, { gte: 3 }, { gte: 2 }, true)
  expect(often.map((b) => [b.label, b.neither, b.added, b.both])).toEqual([['once', 152, 0, 0], ['2 times', 0, 88, 0], ['3 times', 0, 0, 86], ['4 or more', 0, 0, 90]])
  expect(bars(looked, undefined, { eq: 0 }, true)[0]).toMatchObject({ label: 'never', added: 900 })
  const worth = bars([[10, 5], [99, 3], [100, 2], [5000, 1]], { gte: 50 }, { gte: 100 }, false)
  expect(worth[4]).toMatchObject({ label: '100', both: 2 })
  expect(worth.reduce((n, b) => n + b.lost, 0)).toBe(3)
  expect(worth.at(-1)!.both).toBe(1)
})
