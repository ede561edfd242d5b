import { expect, type Page, test } from '@playwright/test'
import { accessible } from './accessible'
import { Node } from './node'

/** A real change of that length needs millions of events, so the tests add one to the node's figures. */
async function openWithFigures(page: Page, node: Node, added: object) {
  await page.addInitScript(() => {
    window.EventSource = class extends EventSource {
      constructor(url: string | URL) {
        super(url)
        this.addEventListener('figures', (event: MessageEvent<string>) => {
          const figures = JSON.parse(event.data) as object
          const added = JSON.parse(sessionStorage.getItem('figures') ?? '{}') as object
          Object.defineProperty(event, 'data', { value: JSON.stringify({ ...figures, ...added }) })
        })
      }
    }
  })
  await page.goto(node.console)
  await addFigures(page, added)
}

async function addFigures(page: Page, added: object) {
  await page.evaluate((text) => sessionStorage.setItem('figures', text), JSON.stringify(added))
}

test('a long backfill shows its progress and remaining time', async ({ page }) => {
  await using node = await new Node().start()
  const change = { revision: 7, stage: 'backfill', done: 0.25, elapsed: 60_000, remaining: 180_000 }
  await openWithFigures(page, node, { change })
  const bar = page.getByRole('progressbar', { name: 'Reading past events for revision 7' })
  await expect(bar).toHaveJSProperty('value', 0.25)
  await expect(page.getByText('25%, about 3 min left')).toBeVisible()
  await accessible(page)
})

test('a long change shows when it is live for visitors, and when it is complete', async ({ page }) => {
  await using node = await new Node().start()
  const change = { revision: 7, stage: 'sweep', done: 0.5, elapsed: 60_000, live: true }
  await openWithFigures(page, node, { change, completeRevision: 6 })
  const running = page.getByRole('region', { name: 'Running change' })
  await expect(running).toContainText('Updating users for revision 7')
  await expect(running).toContainText('Live for visitors')
  await expect(page.getByText('Revision 7 is complete')).toBeHidden()
  await accessible(page)

  await addFigures(page, { completeRevision: 7 })
  await expect(page.getByText('Revision 7 is complete')).toBeVisible()
  await expect(running).toBeHidden()
})
