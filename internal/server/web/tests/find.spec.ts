import { expect, test } from '@playwright/test'
import { Node } from './node'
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
  await expect(page.getByText('addresses cannot be found until their traits are indexed')).toBeVisible()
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
