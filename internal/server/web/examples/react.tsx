// A React page that shows an offer and recently viewed products. The page loads usher.js before this module.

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

function useAttribute<T>(attribute: string): T | undefined {
  const subscribe = useCallback(
    (notify: () => void) => {
      usher.on('changed', attribute, notify)
      return () => void usher.off('changed', attribute, notify)
    },
    [attribute],
  )
  const value = () => usher.get<T>(attribute)
  return useSyncExternalStore(subscribe, value, () => undefined)
}

function RecentProducts() {
  const products = useAttribute<string[]>('recent_products')
  return products ? <p>Recently viewed: {products.join(', ')}</p> : null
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
    <RecentProducts />
    <button onClick={() => analytics.track('Product Viewed', { product_id: 'kettle' })}>Kettle</button>
    <button onClick={() => analytics.page('Pricing')}>Pricing</button>
    <button onClick={() => analytics.reset()}>Sign out</button>
  </StrictMode>,
)
