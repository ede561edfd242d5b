import { live } from '../live.svelte'
import { catalog } from '../rule/catalog.svelte'
import { lackOfProducts } from './products'
import type { Site, Template } from './templates'

/** Says why a template that reads a model cannot be launched, or returns ''. */
export function obstacle({ products }: Template, site: Site): string {
  if (!products) return ''
  if (!live.hasModels) return 'It needs models, which an operator enables by completing the upgrade: usher finalize.'
  if (catalog.modelsTrouble) return `The models could not be read: ${catalog.modelsTrouble}`
  return lackOfProducts(site, products)
}
