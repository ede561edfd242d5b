import { expect, test } from '@playwright/test'
import { parse, parseDocument } from 'yaml'
import { sentence } from '../src/console/rule/sentence'
import { set } from '../src/console/rule/text'

const conditions = [
  { event: 'Shared', count: 3, per: { calendar: 'week' }, groups: 3, within: '35d' },
  { sum: 'price', of: 'Product Added', per: { calendar: 'week' }, gte: 100 },
  { sum: { formula: 'properties.price * properties.quantity' }, of: 'Product Added', gte: 100 },
]

for (const condition of conditions) {
  test(`the builder shows and keeps ${JSON.stringify(condition)}`, () => {
    const text = `audience: a\nwhen:\n  all:\n    - ${JSON.stringify(condition)}\n    - {event: Other}\n`
    const [shown, other] = sentence(parseDocument(text))
    expect(parse(shown!.yaml!)).toEqual(condition)
    expect(other!.order).toBe(2)
    expect(parse(set(text, [...other!.path, 'count'], 2)).when.all).toEqual([condition, { event: 'Other', count: 2 }])
  })
}

test('the builder has controls for a sum per property', () => {
  const [line] = sentence(parseDocument('when: {sum: price, of: Product Added, per: category, gte: 100}'))
  const words = line!.parts.map((part) => (typeof part === 'string' ? part : part.text))
  expect(words.join(' ')).toContain('is at least 100 for the same category')
})
