// The life of a page, which the queue, the stream and the visitor's IDs all follow:
//
//   prerendered -> visible <-> hidden -> cached -> visible (restored) or discarded
//
// A page cannot tell whether the browser will keep it, so every page that the visitor leaves counts as cached.

export type Phase = 'prerendered' | 'visible' | 'hidden' | 'cached'
export type Life = ReturnType<typeof followLife>

/** Reports whether a page is in a tab. Any other page holds no connection, and may miss what happens on the site. */
export const isOpen = (phase: Phase) => phase === 'visible' || phase === 'hidden'

/** Returns the page's current phase, and a way to follow it. */
export function followLife() {
  const listeners: ((before: Phase) => void)[] = []
  let left = false

  function current(): Phase {
    if ((document as { prerendering?: boolean }).prerendering) return 'prerendered'
    if (left) return 'cached'
    return document.hidden ? 'hidden' : 'visible'
  }

  const life = {
    phase: current(),
    /** Adds a listener for each change of phase. Listeners run in the order in which they were added. */
    on: (listener: (before: Phase) => void) => listeners.push(listener),
  }

  function update({ type }: Event) {
    if (type === 'pagehide') left = true
    if (type === 'pageshow') left = false
    const before = life.phase
    life.phase = current()
    if (life.phase !== before) listeners.forEach((listener) => listener(before))
  }

  // The window captures the document's events before the site's listeners get them.
  for (const type of ['prerenderingchange', 'visibilitychange', 'pagehide', 'pageshow'])
    addEventListener(type, update, true)
  return life
}

/** Returns a channel to the origin's other pages, if the browser has them. Chrome discards a cached page that listens. */
export function openChannel(name: string, onmessage: (message: MessageEvent) => void) {
  if (window.BroadcastChannel) return Object.assign(new BroadcastChannel(name), { onmessage })
}
