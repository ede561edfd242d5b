// A React page that shows an offer to the members of an audience. The page loads usher.js before this module.

import { AnalyticsBrowser } from '@segment/analytics-next'
import { StrictMode, useCallback, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'

function useAudience(audience: string): boolean {
  const subscribe = useCallback(
    (notify: () => void) => {
      usher.on('entered', audience, notify).on('exited', audience, notify)
      return () => void usher.off('entered', audience, notify).off('exited', audience, notify)
    },
    [audience],
  )
  const isMember = () => usher.has(audience)
  return useSyncExternalStore(subscribe, isMember, () => false)
}

function Offer() {
  return useAudience('hesitating') ? <p>Questions about pricing? Talk to us.</p> : null
}

// <div id="app" data-write-key="KEY" data-gateway="https://events.example.com"></div>
const root = document.getElementById('app')!
const analytics = AnalyticsBrowser.load({ writeKey: root.dataset.writeKey!, cdnURL: root.dataset.gateway })
usher.connect({ analytics, token: () => fetch('/usher-token') })

createRoot(root).render(
  <StrictMode>
    <Offer />
    <button onClick={() => analytics.page('Pricing')}>Pricing</button>
    <button onClick={() => analytics.reset()}>Sign out</button>
  </StrictMode>,
)
