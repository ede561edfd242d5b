import type { Component } from 'svelte'

/** A view that is loaded on first use. It reads its subject from `route`, and is recreated when `route.of` changes. */
export interface LazyView {
  title: string
  /** The navigation entry that is current while the view is shown. The default is the view's own. */
  under?: string
  load: () => Promise<{ default: Component }>
}

/** The lazily loaded views, by the first part of their address: `#/NAME` or `#/NAME/SUBJECT`. */
export const lazyViews = new Map<string, LazyView>([
  ['audiences', { title: 'Audiences', load: () => import('./campaign/Audiences.svelte') }],
  ['campaigns', { title: 'Campaigns', load: () => import('./campaign/Campaigns.svelte') }],
  ['launch', { title: 'Launch a campaign', under: 'campaigns', load: () => import('./campaign/Launch.svelte') }],
  ['lift', { title: 'Lift', under: 'audiences', load: () => import('./lift/Lift.svelte') }],
  ['start', { title: 'Get started', under: 'now', load: () => import('./start/Start.svelte') }],
  ['attributes', { title: 'Attributes', under: 'audiences', load: () => import('./attributes/Attributes.svelte') }],
  ['entities', { title: 'Entity', under: 'audiences', load: () => import('./declarations/Entity.svelte') }],
  ['caps', { title: 'Cap', under: 'audiences', load: () => import('./declarations/Cap.svelte') }],
  ['sources', { title: 'Sources', load: () => import('./sources/Sources.svelte') }],
  ['destinations', { title: 'Destinations', load: () => import('./destinations/Destinations.svelte') }],
  ['channels', { title: 'Channel', under: 'destinations', load: () => import('./destinations/Channel.svelte') }],
  ['settings', { title: 'Settings', load: () => import('./settings/Settings.svelte') }],
  ['upload', { title: 'Upload a list', under: 'audiences', load: () => import('./members/Upload.svelte') }],
])
