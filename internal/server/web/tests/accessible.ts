import { expect, type Page } from '@playwright/test'
import axe from 'axe-core'

/** Fails if axe finds a violation in the page. */
export async function accessible(page: Page) {
  const { violations } = (await page.evaluate(`(() => { ${axe.source}; return axe.run() })()`)) as axe.AxeResults
  expect(violations.map((v) => `${v.id}: ${v.nodes.map((n) => n.target).join(', ')}`)).toEqual([])
}

/** Checks the current view with axe, alternating between wide light and narrow dark. SHOTS names a folder for pictures. */
export function inspector(page: Page) {
  const looks = [
    ['light', 1440],
    ['dark', 390],
    ['dark', 1440],
  ] as const
  let turn = 0
  return async (name: string) => {
    const folder = process.env.SHOTS
    for (const [colorScheme, width] of folder ? looks : [looks[turn++ % 2]!]) {
      await page.emulateMedia({ colorScheme })
      await page.setViewportSize({ width, height: 900 })
      if (folder) await page.screenshot({ path: `${folder}/${name}-${colorScheme}-${width}.png`, fullPage: true })
      await accessible(page)
      expect(await page.evaluate(() => document.documentElement.scrollWidth), name).toBeLessThanOrEqual(width)
    }
    await page.setViewportSize({ width: 1440, height: 900 })
  }
}
