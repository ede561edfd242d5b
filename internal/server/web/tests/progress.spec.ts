import { expect, test } from '@playwright/test'
import { accessible } from './accessible'
import { Node } from './node'

test('a long backfill shows its progress and remaining time', async ({ page }) => {
  await using node = await new Node().start()
  // A real backfill of that length needs millions of events, so the test adds one to the node's figures.
  await page.addInitScript(() => {
    window.EventSource = class extends EventSource {
      constructor(url: string | URL) {
        super(url)
        this.addEventListener('figures', (event: MessageEvent<string>) => {
          const change = { revision: 7, stage: 'backfill', done: 0.25, elapsed: 60_000, remaining: 180_000 }
          const figures = JSON.parse(event.data) as object
          Object.defineProperty(event, 'data', { value: JSON.stringify({ ...figures, change }) })
        })
      }
    }
  })
  await page.goto(node.console)
  const bar = page.getByRole('progressbar', { name: 'Reading past events for revision 7' })
  await expect(bar).toHaveJSProperty('value', 0.25)
  await expect(page.getByText('25%, about 3 min left')).toBeVisible()
  await accessible(page)
})

test('a long change shows when it is live for visitors, and when it is complete', async ({ page }) => {
  await using node = await new Node().start()
  await page.addInitScript(() => {
    window.EventSource = class extends EventSource {
      constructor(url: string | URL) {
        super(url)
        this.addEventListener('figures', (event: MessageEvent<string>) => {
          const change = { revision: 7, stage: 'sweep', done: 0.5, elapsed: 60_000, live: true }
          const added = sessionStorage.getItem('swept') ? { completeRevision: 7 } : { change, completeRevision: 6 }
          const figures = JSON.parse(event.data) as object
          Object.defineProperty(event, 'data', { value: JSON.stringify({ ...figures, ...added }) })
        })
      }
    }
  })
  await page.goto(node.console)
  const running = page.getByRole('region', { name: 'Running change' })
  await expect(running).toContainText('Updating users for revision 7')
  await expect(running).toContainText('Live for visitors')
  await expect(page.getByText('Revision 7 is complete')).toBeHidden()
  await accessible(page)

  await page.evaluate(() => sessionStorage.setItem('swept', 'yes'))
  await expect(page.getByText('Revision 7 is complete')).toBeVisible()
  await expect(running).toBeHidden()
})
