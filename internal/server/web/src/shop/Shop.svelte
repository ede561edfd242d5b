<script lang="ts">
  import BackOffice from './BackOffice.svelte'
  import { euros, plans, products, type Product } from './goods'
  import Gift from './Gift.svelte'
  import Panel from './Panel.svelte'
  import Picture from './Picture.svelte'
  import { Stock } from './stock.svelte'
  import { Visitor } from './visitor.svelte'

  const you = new Visitor()
  const stock = new Stock()
  you.go('home', 'Home')
  let asked = $state('')

  const shelves = [
    ['laptops', 'Laptops'],
    ['headphones', 'Headphones'],
    ['books', 'Books'],
  ] as const
  const shelf = $derived(products.filter((p) => p.category === you.category))
  const wantsPlan = $derived(you.members['high-intent-free-plan'])
  const hesitates = $derived(you.members['hesitating-at-checkout'])

  function open(category: Product['category'], name: string) {
    you.category = category
    you.go('home', name)
  }
</script>

{#snippet card(product: Product)}
  <button class="product" onclick={() => you.look(product)}>
    <Picture {product} />
    <span><b>{product.name}</b>{stock.isSoldOut(product) ? 'Sold out' : euros(product.price)}</span>
  </button>
{/snippet}

{#snippet recommendations(shown: Product[])}
  {@const picks = you.recommended.filter((p) => !shown.some((s) => s.id === p.id))}
  {#if picks.length > 0}
    <section aria-labelledby="recommended">
      <h2 id="recommended" class="more">Recommended for you</h2>
      <p class="lead">In stock, and similar to your last product. The attribute <code>recommended</code> reads them from the model <code>product</code>.</p>
      <div class="goods">{#each picks as product (product.id)}{@render card(product)}{/each}</div>
    </section>
  {/if}
{/snippet}

<div class="shop">
  <header>
    <button class="name" onclick={() => you.go('home', 'Home')}>Halyard</button>
    <nav aria-label="Shop">
      {#each shelves as [category, name] (category)}
        <button class:here={you.page === 'home' && you.category === category} onclick={() => open(category, name)}>{name}</button>
      {/each}
      <button class:here={you.page === 'pricing'} onclick={() => you.go('pricing', 'Pricing')}>Pricing</button>
    </nav>
    <button disabled={you.cart.length === 0} onclick={() => you.checkout()}>Cart ({you.cart.length})</button>
  </header>

  <main>
    {#if wantsPlan && you.page !== 'checkout'}
      <Gift change={wantsPlan}>
        <p><b>Still comparing plans?</b> Get your first month of Pro free.</p>
        <button class="dark" onclick={() => (asked = 'This is a demo. No purchase was made.')}>Claim offer</button>
      </Gift>
    {/if}

    {#if you.page === 'home'}
      <h1>{shelves.find(([c]) => c === you.category)?.[1]} built to last</h1>
      <p class="lead">Each click sends a real event, and Usher updates your audiences in real time.</p>
      <div class="goods">
        {#each shelf as product (product.id)}{@render card(product)}{/each}
      </div>
      {@render recommendations(shelf)}
    {:else if you.page === 'product' && you.product}
      {@const product = you.product}
      <div class="one">
        <div class="stage"><Picture {product} /></div>
        <div>
          <h1>{product.name}</h1>
          <p class="price">{euros(product.price)}</p>
          <p class="lead">Next-day delivery and 60-day returns.</p>
          <button class="dark wide" disabled={stock.isSoldOut(product)} onclick={() => you.put(product)}>{stock.isSoldOut(product) ? 'Sold out' : 'Add to cart'}</button>
          {#if you.cart.length > 0}
            <button class="wide" onclick={() => you.checkout()}>Go to checkout</button>
          {/if}
        </div>
      </div>
      {@render recommendations([product])}
      <BackOffice {stock} offered={you.recommended} />
    {:else if you.page === 'pricing'}
      <h1>Choose your plan</h1>
      <p class="lead">All plans include the full catalog. Paid plans add faster delivery and longer support.</p>
      <div class="plans">
        {#each plans as plan (plan.name)}
          <section class:best={plan.name === 'Pro'}>
            <h2>{plan.name}</h2>
            <p><b>€{plan.price}</b> a month</p>
            <ul>{#each plan.gives as gift (gift)}<li>{gift}</li>{/each}</ul>
            <button class:dark={plan.name === 'Pro'} disabled={plan.price === 0} onclick={() => (asked = 'This is a demo. No purchase was made.')}>{plan.button}</button>
          </section>
        {/each}
      </div>
      {#if you.looked.length > 0}
        <h3>Recently viewed</h3>
        <div class="goods">{#each you.looked as product (product.id)}{@render card(product)}{/each}</div>
      {/if}
    {:else if you.page === 'checkout'}
      <h1>Checkout</h1>
      <div class="pay">
        <form onsubmit={(e) => { e.preventDefault(); you.pay() }}>
          <label>Email<input autocomplete="off" value="mara@example.com" /></label>
          <label>Address<input autocomplete="off" value="Lindenstraße 12, 10969 Berlin" /></label>
          <div class="two">
            <label>Card<input autocomplete="off" placeholder="1234 5678 9012 3456" /></label>
            <label>Expires<input autocomplete="off" placeholder="MM / YY" /></label>
          </div>
          {#if hesitates}
            <Gift change={hesitates}>
              <span class="joan" aria-hidden="true">J</span>
              <div>
                <p><b>Need help?</b><br />Returns are free for 60 days, and you can pay in three installments. Questions? I'm Joan from support.</p>
                <button type="button" onclick={() => (asked = 'This is a demo. No payment is due.')}>Pay in installments</button>
                <button type="button" onclick={() => (asked = 'This is a demo. Joan is a fictional agent.')}>Ask Joan</button>
              </div>
            </Gift>
          {/if}
          <button class="dark wide" disabled={you.cart.length === 0}>Pay {euros(you.total)}</button>
        </form>
        <aside>
          {#if you.cart[0]}<Picture product={you.cart[0]} />{/if}
          <dl>
            {#each you.cart as product, i (i)}<div><dt>{product.name}</dt><dd>{euros(product.price)}</dd></div>{/each}
            <div class="sum"><dt>Total</dt><dd>{euros(you.total)}</dd></div>
          </dl>
        </aside>
      </div>
    {:else}
      <h1>Thank you</h1>
      <p class="lead">Your order ended your audience memberships, so the offers are gone. The activity panel shows each exit.</p>
      <button class="dark again" onclick={() => you.go('home', 'Home')}>Continue shopping</button>
    {/if}
    <p class="asked" role="status">{asked}</p>
  </main>
</div>
<Panel {you} />

<style>
  :global(#shop) {
    display: grid;
    grid-template-columns: minmax(0, 1fr) 374px;
    min-height: 100vh;
  }
  .shop {
    font-size: 15px;
    line-height: 24px;
  }
  header {
    display: flex;
    align-items: center;
    gap: 28px;
    height: 61px;
    padding: 0 46px;
    border-bottom: 1px solid var(--line);
  }
  header button {
    border: 0;
    padding: 4px 0;
    background: none;
    color: var(--ink-2);
    font-size: 14px;
  }
  header button:hover,
  header .here {
    color: var(--ink);
  }
  header .here {
    font-weight: 620;
  }
  header .name {
    color: var(--ink);
    font-size: 20px;
    font-weight: 700;
    letter-spacing: -0.02em;
  }
  nav {
    display: flex;
    gap: 24px;
    flex: 1;
  }
  main {
    max-width: 1080px;
    padding: 26px 46px 60px;
  }
  h1 {
    margin: 18px 0 6px;
    font-size: 30px;
    line-height: 36px;
    font-weight: 640;
    letter-spacing: -0.02em;
  }
  h3,
  .more {
    margin: 30px 0 14px;
    font-size: 16px;
  }
  .more {
    margin-bottom: 0;
  }
  .lead {
    color: var(--ink-2);
  }
  .goods,
  .plans {
    display: grid;
    grid-template-columns: repeat(3, minmax(0, 1fr));
    gap: 18px;
    margin-top: 20px;
  }
  .product {
    display: block;
    border: 0;
    border-radius: 10px;
    padding: 26px 15px 14px;
    background: var(--sunk);
    text-align: left;
  }
  .product:hover {
    background: var(--line);
  }
  .product span {
    display: flex;
    justify-content: space-between;
    gap: 8px;
    margin-top: 20px;
    font-size: 14px;
  }
  .plans section {
    display: flex;
    flex-direction: column;
    border: 1px solid var(--line);
    border-radius: 10px;
    padding: 18px 20px 20px;
  }
  .plans .best {
    border: 2px solid var(--ink);
    padding: 17px 19px 19px;
  }
  .plans h2 {
    font-size: 16px;
  }
  .plans b {
    font-size: 34px;
    line-height: 48px;
    font-weight: 660;
  }
  .plans ul {
    margin: 8px 0 14px;
    flex: 1;
    color: var(--ink-2);
    font-size: 14px;
  }
  main button:not(.product) {
    border: 1px solid var(--edge);
    border-radius: 7px;
    padding: 8px 18px;
    background: none;
    font-size: 14px;
    font-weight: 600;
  }
  main button.dark:not(.product) {
    border-color: transparent;
    background: var(--ink);
    color: var(--card);
  }
  main button.wide:not(.product) {
    display: block;
    width: 100%;
    margin-top: 14px;
    padding: 12px;
  }
  main button:disabled {
    opacity: 0.55;
    cursor: default;
  }
  main button.again {
    margin-top: 20px;
  }
  .one,
  .pay {
    display: grid;
    grid-template-columns: minmax(0, 2fr) minmax(0, 1fr);
    gap: 38px;
    margin-top: 18px;
  }
  .one {
    grid-template-columns: repeat(2, minmax(0, 1fr));
  }
  .stage,
  aside {
    align-self: start;
    border-radius: 10px;
    padding: 40px 20px;
    background: var(--sunk);
  }
  .price {
    font-size: 22px;
  }
  form {
    display: grid;
    gap: 16px;
  }
  label {
    display: block;
    border: 1px solid var(--edge);
    border-radius: 8px;
    padding: 6px 14px;
    color: var(--ink-3);
    font-size: 12px;
    line-height: 18px;
  }
  label:focus-within {
    outline: 2px solid var(--ink);
  }
  input {
    display: block;
    width: 100%;
    border: 0;
    padding: 0 0 4px;
    outline: 0;
    background: none;
    color: var(--ink);
    font-size: 15px;
  }
  .two {
    display: grid;
    grid-template-columns: 2fr 1fr;
    gap: 16px;
  }
  aside {
    padding: 30px 18px 16px;
    font-size: 14px;
  }
  dl {
    margin-top: 20px;
  }
  dl div {
    display: flex;
    justify-content: space-between;
    padding: 3px 0;
  }
  .sum {
    margin-top: 8px;
    border-top: 1px solid var(--edge);
    padding-top: 10px;
    font-weight: 620;
  }
  .joan {
    flex: none;
    width: 36px;
    height: 36px;
    border-radius: 50%;
    background: #1f1a00;
    color: #ffd84d;
    font-weight: 700;
    line-height: 36px;
    text-align: center;
  }
  .asked {
    min-height: 24px;
    margin-top: 18px;
    color: var(--ink-2);
  }
  @media (max-width: 1000px) {
    :global(#shop) {
      grid-template-columns: minmax(0, 1fr);
    }
    header,
    main {
      padding-inline: 20px;
    }
    header {
      flex-wrap: wrap;
      gap: 4px 16px;
      height: auto;
      min-height: 61px;
      padding-block: 8px;
    }
    nav {
      order: 1;
      flex-basis: 100%;
      gap: 16px;
    }
    header .name {
      flex: 1;
      text-align: left;
    }
    .goods,
    .plans,
    .one,
    .pay {
      grid-template-columns: minmax(0, 1fr);
    }
  }
</style>
