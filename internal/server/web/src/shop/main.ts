import { mount } from 'svelte'
import '../look/look.css'
import Shop from './Shop.svelte'

// Segment's SDK holds events back while the browser has no network, which a demo on this machine does not need.
Object.defineProperty(navigator, 'onLine', { value: true })

mount(Shop, { target: document.getElementById('shop')! })
