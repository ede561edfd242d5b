<script lang="ts">
  import { Action } from '../manage/request.svelte'

  /** The code with which a page shows something to an audience's members. */
  let { key }: { key: string } = $props()

  const copying = new Action()
  let copied = $state(false)

  // A literal closing tag would end this component's own script.
  const tag = 'script'
  const element = $derived(`document.getElementById("usher-${key}")`)
  const code = $derived(`<p id="usher-${key}" hidden>Your offer</p>
<${tag}>
  usher.on("entered", "${key}", () => (${element}.hidden = false));
  usher.on("exited", "${key}", () => (${element}.hidden = true));
</${tag}>`)

  async function copy() {
    copied = await copying.run(() => navigator.clipboard.writeText(code))
  }
</script>

<section class="card panel" aria-label="Show it on your site">
  <div class="heading">
    <h2>Show it on your site</h2>
    <button class="button small" onclick={copy}>{copied ? 'Copied' : 'Copy snippet'}</button>
  </div>
  <pre>{code}</pre>
  <p class="quiet">
    Paste this below the <a href="#/start">snippet that loads usher.js</a>, and write your own text. Signed-in users see
    the banner only if your site passes their token to <code>usher.connect</code>.
  </p>
  {#if copying.error}
    <p class="warning" role="alert">The browser did not allow copying. Select the snippet and copy it.</p>
  {/if}
</section>
