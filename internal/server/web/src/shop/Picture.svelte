<script lang="ts">
  import type { Product } from './goods'
  let { product }: { product: Product } = $props()
  const back = $derived(`hsl(${product.hue} 30% 62%)`)
  const front = $derived(`hsl(${product.hue} 34% 74%)`)
</script>

<svg viewBox="0 0 160 100" role="img" aria-label={product.name}>
  {#if product.category === 'laptops'}
    <rect x="20" y="4" width="120" height="78" rx="5" fill="#22292c" />
    <rect x="25" y="9" width="110" height="68" fill={back} />
    <path d="M25 46c26-18 38 8 62 4s30-26 48-20v47H25z" fill={front} />
    <path d="M2 84h156l-8 9H10z" fill="#a9b1b3" />
    <path d="M64 84h32l-4 4H68z" fill="#8b9497" />
  {:else if product.category === 'headphones'}
    <path d="M40 66V50a40 40 0 0 1 80 0v16" fill="none" stroke="#22292c" stroke-width="7" />
    <rect x="30" y="52" width="22" height="38" rx="9" fill={back} />
    <rect x="108" y="52" width="22" height="38" rx="9" fill={back} />
    <rect x="46" y="55" width="9" height="32" rx="4" fill={front} />
    <rect x="105" y="55" width="9" height="32" rx="4" fill={front} />
  {:else}
    <rect x="48" y="6" width="64" height="88" rx="3" fill={back} />
    <rect x="48" y="6" width="8" height="88" rx="3" fill="#22292c" opacity=".5" />
    <path d="M66 60c12-14 22 4 40-8v42H66z" fill={front} />
    <rect x="66" y="20" width="34" height="5" fill="#fff" opacity=".85" />
    <rect x="66" y="30" width="22" height="4" fill="#fff" opacity=".6" />
  {/if}
</svg>

<style>
  svg {
    display: block;
    width: 100%;
    max-width: 160px;
    margin: 0 auto;
  }
</style>
