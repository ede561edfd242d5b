import type { Page } from '@playwright/test'

/**
 * Records the time from each input to the next frame; the browser omits those below 16 ms. The returned function
 * prints them. It asserts nothing, because the times depend on the machine.
 */
export async function watchInteractions(page: Page): Promise<() => Promise<void>> {
  await page.addInitScript(() => {
    const times: number[] = []
    new PerformanceObserver((list) => {
      for (const e of list.getEntries() as PerformanceEventTiming[]) if (e.interactionId) times.push(e.duration)
    }).observe({ type: 'event', durationThreshold: 16, buffered: true } as PerformanceObserverInit)
    Object.assign(window, { times })
  })
  return async () => {
    const times = (await page.evaluate<number[]>('times')).sort((a, b) => a - b)
    const [median = 0, slowest = 0] = [times[times.length >> 1], times.at(-1)]
    console.log(`${times.length} inputs took 16 ms or more: median ${median} ms, slowest ${slowest} ms`)
  }
}
