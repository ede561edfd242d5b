import { expect, test } from '@playwright/test'
import { parse, parseDocument } from 'yaml'
import { sentence } from '../src/console/rule/sentence'
import { set } from '../src/console/rule/text'

test('the builder keeps carry, public and attribute conditions', () => {
  const compared = { attribute: 'score', gte: 3 }
  const rest = { public: false, carry: { seen: { attribute: 'recent', on_exit: true } } }
  const text = `audience: a\npublic: false\nwhen:\n  all:\n    - ${JSON.stringify(compared)}\n    - {event: Other}\ncarry:\n  seen: {attribute: recent, on_exit: true}\n`
  const [shown, other] = sentence(parseDocument(text))
  expect(parse(shown!.yaml!)).toEqual(compared)
  const edited = set(set(text, [...other!.path, 'count'], 2), ['linger'], '1m')
  expect(parse(edited)).toEqual({
    audience: 'a',
    when: { all: [compared, { event: 'Other', count: 2 }] },
    linger: '1m',
    ...rest,
  })
})
