import { writeFileSync } from 'node:fs'
import { expect, test } from '@playwright/test'
import { Node } from './node'

test('the sign-in view offers single sign-on, and a password once an account exists', async ({ page }) => {
  await using node = new Node()
  const secret = test.info().outputPath('secret')
  writeFileSync(secret, 'secret')
  // Nothing is served at these two addresses: the provider is contacted only at a sign-in.
  const addresses = ['--oidc-issuer', 'http://127.0.0.1:1', '--oidc-console-url', 'http://127.0.0.1:2']
  await node.start(
    ...addresses,
    '--oidc-client-id',
    'usher',
    '--oidc-client-secret-file',
    secret,
    '--oidc-reader-group',
    'staff',
  )
  await page.goto(node.console)
  await expect(page.getByRole('link', { name: 'Use single sign-on' })).toHaveAttribute('href', 'console/oidc/login')
  await expect(page.getByLabel('Password')).toHaveCount(0)

  const password = node.run('accounts', 'create', 'ann').trim()
  await expect(async () => {
    await page.reload()
    await expect(page.getByLabel('Password')).toBeVisible({ timeout: 2000 })
  }).toPass()
  await page.getByLabel('Name').fill('ann')
  await page.getByLabel('Password').fill(password)
  await page.getByRole('button', { name: 'Sign in' }).click()
  await expect(page.getByRole('button', { name: /^ann/ })).toBeVisible()

  await node.program.stop()
  await node.start()
  await page.reload()
  await expect(page.getByRole('button', { name: /^ann/ })).toBeVisible() // the session survives a restart
})
