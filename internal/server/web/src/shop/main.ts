import { mount } from 'svelte'
import '../look/look.css'
import Shop from './Shop.svelte'

mount(Shop, { target: document.getElementById('shop')! })
