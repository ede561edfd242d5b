<script lang="ts">
  import SelectField from '../manage/SelectField.svelte'
  import { productModel, productsOf, type ProductUse, type Tables } from './products'
  import type { Site } from './templates'

  /** Lets the user say which model and columns a template reads. */
  let { use, site, refit }: { use: ProductUse; site: Site; refit: (site: Site) => void } = $props()

  const model = $derived(productModel(site.tables))
  const products = $derived(productsOf(site, use.roles))
  const names = $derived(products.model.properties.map(({ name }) => [name, name] as const))
  const columns = $derived([['', 'None'] as const, ...names])

  const choose = (chosen: Partial<Tables>): void => refit(site.withTables({ ...site.tables, ...chosen }))
</script>

{#if site.tables.models.length}
  <SelectField
    label="Model with products"
    bind:value={() => model?.name ?? '', (name) => choose({ model: name, price: undefined, stock: undefined })}
    options={site.tables.models.map(({ name }) => [name, name])}
    required
  />
{/if}
{#if names.length}
  <SelectField
    label="Price column"
    bind:value={() => products.price?.name ?? '', (price) => choose({ price })}
    options={columns}
  />
  <SelectField
    label="Stock column"
    bind:value={() => products.stockColumn?.name ?? '', (stock) => choose({ stock })}
    options={columns}
  />
{/if}
