<script lang="ts">
  import '../manage/manage.css'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { route } from '../route.svelte'
  import { who } from '../who.svelte'
  import Accounts from './Accounts.svelte'
  import Audit from './Audit.svelte'
  import Erasure from './Erasure.svelte'
  import Keys from './Keys.svelte'
  import StoredSecrets from './StoredSecrets.svelte'
  import Tokens from './Tokens.svelte'

  const tabs = [
    { path: 'keys', label: 'Write keys', View: Keys },
    { path: 'tokens', label: 'API tokens', View: Tokens },
    { path: 'secrets', label: 'Secrets', View: StoredSecrets },
    { path: 'accounts', label: 'Accounts', View: Accounts },
    { path: 'privacy', label: 'Erasure', View: Erasure },
    { path: 'audit', label: 'Audit log', View: Audit },
  ]
  const current = $derived(tabs.find((tab) => tab.path === route.of) ?? tabs[0]!)
</script>

<div class="manage">
  <h1>Settings</h1>
  <NeedsAdmin to="manage write keys, tokens, secrets and accounts, erase users and read the audit log" />
  {#if who.admin}
    <nav aria-label="Settings">
      {#each tabs as { path, label } (path)}
        <a href="#/settings/{path}" aria-current={path === current.path ? 'page' : undefined}>{label}</a>
      {/each}
    </nav>
    <current.View />
  {/if}
</div>

<style>
  nav {
    display: flex;
    flex-wrap: wrap;
    gap: 0 18px;
    border-bottom: 1px solid var(--line);
  }
  a {
    margin-bottom: -1px;
    border-bottom: 2px solid transparent;
    padding: 6px 0;
    color: var(--ink-2);
  }
  a:hover {
    text-decoration: none;
  }
  a:hover,
  a[aria-current] {
    color: var(--ink);
  }
  a[aria-current] {
    border-color: var(--ink);
    font-weight: 620;
  }
</style>
