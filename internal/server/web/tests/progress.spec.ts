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
