<script lang="ts">
  interface Props {
    label: string
    /** The text of the button that takes the typed name. */
    action: string
    options: [name: string, hint: string][]
    value?: string
    pattern?: string
    choose: (name: string) => void
  }

  /** A name that is picked from a list, or typed. */
  let { label, action, options, value = '', pattern, choose }: Props = $props()

  const shownMax = 100
  let typed = $state('')
  let marked = $state(-1) // Enter takes the typed text until an arrow key marks an option
  const text = $derived(typed.trim())
  const found = $derived(options.filter(([name]) => name.toLowerCase().includes(text.toLowerCase())).slice(0, shownMax))

  function key(e: KeyboardEvent) {
    if (e.key === 'Enter' && found[marked]) {
      e.preventDefault()
      choose(found[marked]![0])
    } else if (e.key === 'ArrowDown' || e.key === 'ArrowUp') {
      e.preventDefault()
      marked = Math.max(-1, Math.min(found.length - 1, marked + (e.key === 'ArrowDown' ? 1 : -1)))
      document.getElementById(`picked-${marked}`)?.scrollIntoView({ block: 'nearest' })
    }
  }

  function submit(e: SubmitEvent) {
    e.preventDefault()
    if (text || value) choose(text || value)
  }
</script>

<form onsubmit={submit}>
  <input
    role="combobox"
    aria-label={label}
    aria-expanded={found.length > 0}
    aria-controls="picked"
    aria-activedescendant={found[marked] ? `picked-${marked}` : undefined}
    placeholder={value || 'Name'}
    {pattern}
    bind:value={typed}
    oninput={() => (marked = -1)}
    onkeydown={key}
    autocomplete="off"
    spellcheck="false"
  />
  <button class="button">{action}</button>
</form>
<ul id="picked" role="listbox" aria-label="Known names" hidden={found.length === 0}>
  {#each found as [name, hint], i (name)}
    <!-- svelte-ignore a11y_click_events_have_key_events (the input has the keys) -->
    <li
      role="option"
      id="picked-{i}"
      aria-selected={name === value}
      class:marked={marked === i}
      onclick={() => choose(name)}
    >
      <b class="one-line">{name}</b>
      <span class="quiet one-line">{hint}</span>
    </li>
  {/each}
</ul>

<style>
  form,
  ul {
    width: min(340px, calc(100vw - 60px));
  }
  input {
    flex: 1;
    min-width: 0;
  }
  ul {
    max-height: 250px;
    overflow-y: auto;
  }
  li {
    display: flex;
    justify-content: space-between;
    gap: 16px;
    border-radius: 6px;
    padding: 5px 10px;
    cursor: pointer;
  }
  b {
    flex: none;
    max-width: 100%;
    font-weight: 560;
  }
  li:hover,
  .marked {
    background: var(--draft-soft);
  }
</style>
