import { mount } from 'svelte'
import '../look/look.css'
import './console.css'
import App from './App.svelte'

mount(App, { target: document.getElementById('console')! })
