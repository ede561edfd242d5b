import { expect, type Page } from '@playwright/test'
import axe from 'axe-core'

/** Fails if axe finds a violation in the page. */
export async function accessible(page: Page) {
  const { violations } = (await page.evaluate(`(() => { ${axe.source}; return axe.run() })()`)) as axe.AxeResults
  expect(violations.map((v) => `${v.id}: ${v.nodes.map((n) => n.target).join(', ')}`)).toEqual([])
}
