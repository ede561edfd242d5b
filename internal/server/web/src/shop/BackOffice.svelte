<script lang="ts">
  import type { Product } from './goods'
  import type { Stock } from './stock.svelte'

  /** The buttons that sell out the products on offer, and restock any that are sold out. */
  let { stock, offered }: { stock: Stock; offered: Product[] } = $props()

  const available: Product[] = $derived(offered.filter((product) => !stock.isSoldOut(product)))
</script>

{#if available.length + stock.soldOut.length > 0}
  <section aria-labelledby="back-office">
    <h2 id="back-office">Back office</h2>
    <p>
      Each button edits the shop's <code>products.csv</code> and runs its sync. Your recommendations follow without an event
      of yours.
    </p>
    <div>
      {#each available as product (product.id)}
        <button disabled={stock.busy} onclick={() => stock.sellOut(product)}>Sell out {product.name}</button>
      {/each}
      {#each stock.soldOut as product (product.id)}
        <button class="restock" disabled={stock.busy} onclick={() => stock.restock(product)}>
          Restock {product.name}
        </button>
      {/each}
    </div>
    {#if stock.problem}<p role="alert">{stock.problem}</p>{/if}
  </section>
{/if}

<style>
  section {
    margin-top: 18px;
    border: 1px dashed var(--edge);
    border-radius: 10px;
    padding: 12px 18px 16px;
    font-size: 14px;
  }
  h2 {
    font-size: 14px;
  }
  p {
    color: var(--ink-2);
  }
  div {
    display: flex;
    flex-wrap: wrap;
    gap: 10px;
    margin-top: 8px;
  }
  button {
    border: 1px solid var(--edge);
    border-radius: 7px;
    padding: 4px 14px;
    background: none;
    font-weight: 600;
  }
  .restock {
    border-color: transparent;
    background: var(--ink);
    color: var(--card);
  }
  button:disabled {
    opacity: 0.55;
    cursor: progress;
  }
</style>
