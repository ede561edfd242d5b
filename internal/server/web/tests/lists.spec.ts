import { expect, test } from '@playwright/test'
import { Node } from './node'
import * as steps from './steps/operate'

const { button, link } = steps

test('an upload that fires a trigger asks first', async ({ page }) => {
  await using node = await new Node().start()
  node.apply('audience: buyers\nwhen: {event: Order Completed}\n')
  await page.goto(node.console)
  await steps.uploadList(page, 'Guests', 'ann\n')
  await link(page, 'Open the audience').click()
  const members = page.getByRole('region', { name: 'Members' }).getByRole('listitem').getByRole('link')
  await expect(members).toHaveText(['ann'])
  node.apply('destination: invite\naudience: guests\nmode: trigger\nurl: http://127.0.0.1:1/\n')

  await link(page, 'Replace the list').click()
  await steps.chooseListFile(page, 'ann\nbob\ncarl\n')
  await button(page, 'Replace the list').click()
  const dialog = page.getByRole('dialog')
  await expect(dialog).toContainText('invite: up to 2 messages')
  await dialog.getByRole('button', { name: 'Cancel' }).click()
  expect(node.run('members', 'guests')).not.toContain('bob')

  await button(page, 'Replace the list').click()
  await dialog.getByRole('button', { name: 'Upload and send' }).click()
  await link(page, 'Open the audience').click()
  await expect(members).toHaveText(['ann', 'bob', 'carl'])
  await expect(page.getByRole('region', { name: 'Rule' })).toContainText('Users who are on the uploaded list.')
  await members.first().click()
  const explanation = page.getByRole('region', { name: 'Explanation' })
  await expect(explanation).toContainText('This is an uploaded list.')
  await expect(explanation).not.toContainText('list_guests')
})

test('a suppression list asks before users are removed, and not before they are added', async ({ page }) => {
  await using node = await new Node().start()
  await page.goto(node.console)
  await steps.uploadList(page, 'Blocked', 'ann\n')
  node.apply(`- {audience: offer, when: {all: [{event: Viewed}, {audience: blocked, is: not_member}]}}
- {destination: mail, audience: offer, mode: trigger, url: "http://127.0.0.1:1/"}`)
  await expect.poll(() => node.run('members', 'blocked')).toContain('ann')
  expect(await steps.uploadList(page, 'Blocked', 'ann\nbob\n')).toContain('1 added')

  await link(page, 'Open the audience').click()
  await link(page, 'Replace the list').click()
  await steps.chooseListFile(page, 'bob\ncarl\n')
  await button(page, 'Replace the list').click()
  await expect(page.getByRole('dialog')).toContainText('mail: up to 1 message')
})
