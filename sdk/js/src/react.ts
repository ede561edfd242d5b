'use client'

import { createContext, createElement, type ReactNode, useContext, useMemo, useSyncExternalStore } from 'react'
import type { Client, InitialState, Part, Value } from './types.js'

export type { InitialState }

export interface UsherProviderProps {
  client: Client
  /** The result of the server client's `lookUp`. Hooks return it until the browser has the current state. */
  initial?: InitialState
  children?: ReactNode
}

const Context = /* @__PURE__ */ createContext<UsherProviderProps | undefined>(undefined)

/** Gives a client to the hooks below it. */
export function UsherProvider({ client, initial, children }: UsherProviderProps): ReactNode {
  const value = useMemo(() => ({ client, initial }), [client, initial])
  return createElement(Context.Provider, { value }, children)
}

/** Returns the provider's client, for calls such as `track` and `reset`. */
export function useUsher(): Client {
  return useProvider().client
}

/** Reports whether the visitor is a member. It is false while that is unknown. */
export function useAudience(audience: string): boolean {
  return useLive(
    'memberships',
    (client) => client.has(audience),
    (initial) => initial?.audiences.includes(audience) ?? false,
  )
}

/** Returns a public attribute, or `undefined` if it has no value or that is unknown. */
export function useAttribute<T = Value>(attribute: string): T | undefined {
  return useLive(
    'attributes',
    (client) => client.get<T>(attribute),
    (initial) => Object.entries(initial?.attributes ?? {}).find(([name]) => name === attribute)?.[1] as T | undefined,
  )
}

function useLive<T>(part: Part, current: (client: Client) => T, rendered: (initial?: InitialState) => T): T {
  const { client, initial } = useProvider()
  return useSyncExternalStore(
    client.subscribe,
    () => (client.loaded(part) ? current(client) : rendered(initial)),
    () => rendered(initial),
  )
}

function useProvider(): UsherProviderProps {
  const provider = useContext(Context)
  if (!provider) throw new Error("Usher's hooks need an <UsherProvider> above them")
  return provider
}
