import { expect, test } from '@playwright/test'
import { inspector } from './accessible'
import { Node } from './node'
import { createAdmin } from './steps/builder'
import { button, field, search } from './steps/operate'

test('a user is found by address, which stays out of the URL', async ({ page }) => {
  await using node = await new Node().start()
  const identify = (key: string, email: string) =>
    node.run('publish', key, JSON.stringify({ type: 'identify', traits: { email } }))
  identify('ann', 'Ann@example.com')
  identify('bob', 'home@example.com')
  identify('cy', 'home@example.com')
  identify('123456', 'dee@example.com')
  const urls: string[] = []
  page.on('request', (request) => urls.push(request.url()))
  page.on('framenavigated', (frame) => urls.push(frame.url()))
  await page.goto(node.console)

  await search(page, 'ann@example.com')
  await expect(page.getByText('An administrator can switch it on')).toBeVisible()
  node.run('find', '--index', 'email')
  await button(page, 'Search').click()
  await expect(page).toHaveURL(/#\/people\/ann$/)
  await search(page, '123456')
  await expect(page).toHaveURL(/#\/people\/123456$/)

  await search(page, 'nobody@example.com')
  await expect(page.getByText('No user has this e-mail address or ID.')).toBeVisible()
  await field(page, 'E-mail address, phone number, user ID or anonymous ID').fill(' HOME@example.com')
  await button(page, 'Search').click()
  await expect(page.getByRole('list', { name: 'Matching users' }).getByRole('link')).toHaveText(['bob', 'cy'])

  node.run('suppress', 'ann@example.com')
  await search(page, 'ann@example.com')
  await expect(page.getByRole('list', { name: 'Record of the address' })).toContainText('Blocked on every channel')
  await expect(page.getByRole('list', { name: 'Matching users' }).getByRole('link')).toHaveText(['ann'])
  expect(urls.filter((url) => url.includes('example.com'))).toEqual([])
})

test('a search for a channel’s address says who can switch that on, and how', async ({ page }) => {
  await using node = await new Node().start()
  const inspect = inspector(page)
  node.apply('{channel: email, url: "https://mail.example/send", address: {trait: mail}, consent: none}')
  node.run('publish', 'ann', JSON.stringify({ type: 'identify', traits: { mail: 'ann@example.com' } }))
  await page.goto(node.console)
  await search(page, 'ann@example.com')
  const index = page.getByRole('form', { name: 'Address index' })
  await expect(index).toContainText('A channel sends to the trait mail.')
  await expect(index).toContainText(/Only an administrator can .*usher find --index/)
  await inspect('find-off')

  await createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await search(page, 'ann@example.com')
  await field(page, 'Indexed traits').fill('mail')
  await button(page, 'Save').click()
  await expect(page).toHaveURL(/#\/people\/ann$/)
})
