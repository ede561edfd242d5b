import { expect, test } from '@playwright/test'
import { parse } from 'yaml'
import { isEditable, isTypable, parseOperand, setOperator } from '../src/console/rule/comparison'
import { allLines, isPublic, unshown } from '../src/console/rule/settings'
import { append, join, pair, type Path, read, remove, rename, set } from '../src/console/rule/text'
import { Node } from './node'
import { click, option, setDuration } from './steps/builder'

const text = `# the head
audience: a
description: kept
when:
  all:
    - &big {event: Viewed, where: {id: 12345678901234567890, zip: "007"}, within: {session: true, last: 1h30m}}
    - any: [*big] # an alias
    - {event: Viewed, where: "properties.price > 1.0", since: {page: Home, where: {id: 12345678901234567891}}}
    - {context: app.version, lt: "1.10", version: true}
    - {event: Shared, count: 3, per: {calendar: day}}
    - held: {trait: plan, eq: free} # no control
      for: 1s
on_session_end: exit
carry:
  twice: {sum: {formula: "properties.price * 2.0"}, of: Viewed, on_exit: true}
backfill: {replay: 1h}
`

/** Parses without rounding integers, and gives every alias its own copy. */
const exact = (yaml: string) =>
  JSON.parse(JSON.stringify(parse(yaml, { intAsBigInt: true }), (_, v) => (typeof v === 'bigint' ? `${v}n` : v)))

function expectOnly(after: string, change: (definition: ReturnType<typeof exact>) => unknown) {
  const want = exact(text)
  change(want)
  expect(exact(after)).toEqual(want)
  for (const comment of ['# the head', '# an alias', '# no control']) expect(after).toContain(comment)
}

test('an edit changes one place, also at an anchor or an alias', () => {
  const anchor: Path = ['when', 'all', 0]
  const alias: Path = ['when', 'all', 1, 'any', 0]
  expectOnly(set(text, [...anchor, 'event'], 'X'), (d) => (d.when.all[0].event = 'X'))
  expectOnly(set(text, [...alias, 'event'], 'X'), (d) => (d.when.all[1].any[0].event = 'X'))
  expectOnly(set(text, [...alias, 'where', '404'], 'X'), (d) => (d.when.all[1].any[0].where['404'] = 'X'))
  expectOnly(remove(text, anchor), (d) => d.when.all.shift())
  expectOnly(remove(text, [...alias, 'within']), (d) => delete d.when.all[1].any[0].within)
  expectOnly(remove(text, ['carry', 'twice']), (d) => delete d.carry.twice)
  expectOnly(append(text, alias.slice(0, -1), { page: 'P' }), (d) => d.when.all[1].any.push({ page: 'P' }))
  expectOnly(join(text, alias, 'all', 'P'), (d) => (d.when.all[1].any[0] = { all: [d.when.all[0], 'P'] }))
  expectOnly(pair(text, ['when', 'all', 2], 'any'), ({ when: { all } }) => all.splice(1, 2, { any: all.slice(1, 3) }))
  expectOnly(rename(text, anchor, 'event', 'page'), ({ when: { all } }) => {
    all[0] = { ...all[0], page: 'Viewed' }
    delete all[0].event
  })
  expectOnly(setOperator(text, [...alias, 'where', 'zip'], 'eq', 'neq', '007'), (d) => {
    d.when.all[1].any[0].where.zip = { neq: '007' }
  })
  expect(rename(text, [], 'description', 'audience')).toBe(text)
})

test('a field refuses an operand that it would change', () => {
  expect([2 ** 63, [2 ** 63]].map((operand) => isEditable('in', operand))).not.toContain(true)
  expect([['a, b'], [' a'], ['']].map(isTypable)).not.toContain(true)
  expect(parseOperand('7, 8', 'in', undefined, ['7'])).toEqual(['7', 8])
})

test('what has no control is shown as YAML, or named', () => {
  const doc = read(text)
  const asYaml = allLines(doc).filter((line) => line.yaml)
  expect(asYaml.map((line) => line.path.join('.'))).toEqual(['when.all.4', 'when.all.5', 'carry.twice'])
  expect(unshown(doc)).toEqual(['description', 'on_session_end', 'backfill'])
  expect([isPublic(doc, true), isPublic(doc, false)]).toEqual([true, false])
})

test('the builder keeps what it cannot show, and the visibility of a stored audience', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(text)
  await page.goto(node.console + '#/edit/a')
  await expect(page.getByRole('switch', { name: 'Visible to browsers' })).toBeChecked()
  await click(page, 'in this session, within 1 hour 30 minutes')
  await expect(page.getByLabel('Amount')).toHaveValue('90')
  await setDuration(page, '2 hours')
  await click(page, 'Home (filtered in the YAML)')
  await page.keyboard.type('Start\n')
  await option(page, 'performed Viewed where properties', 'Set frequency')
  await click(page, 'Done')
  await page.getByRole('button', { name: /^Apply as/ }).click()
  await expect(page.getByText('Version 2 is active.')).toBeVisible()
  const stored = await (await page.request.get(node.console + 'v1/definitions/a')).json()
  expectOnly(stored.text, ({ when: { all } }) => {
    all[1].any[0].within.last = '2h'
    all[2].since.page = 'Start'
    all[2].count = '2n'
  })
})
