<script lang="ts">
  import { live } from '../live.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { rest } from '../rest'
  import { who } from '../who.svelte'
  import { number } from '../words'
  import { listModels } from './models'
  import Unmatched from './Unmatched.svelte'
  import { lastLoad, source } from './words'

  /** All models. An installation without any sees nothing. */

  const all = new Polled(2000, listModels)
  const figures = ['Rows', 'Columns', 'Last load', 'Events without a row']
  let deleting = $state('')

  async function remove(): Promise<void> {
    await rest('DELETE', `definitions/${encodeURIComponent(`model:${deleting}`)}`)
    await all.refresh()
    deleting = ''
  }
</script>

{#if all.error}<p class="warning" role="status">The models could not be read: {all.error}</p>{/if}
{#if all.value?.length}
  <h2>Models</h2>
  <Table label="Models" columns={['Model', 'Source', ...figures]} right={figures}>
    {#each all.value as model (model.name)}
      <tr>
        <th scope="row">{model.name}</th>
        <td>
          {#if model.sync}
            <a class="link" href={source(model.sync)}>{model.sync}</a>
          {:else}
            <span class="tag slow">None</span>
            {#if who.admin}<button class="button small" onclick={() => (deleting = model.name)}>Delete</button>{/if}
          {/if}
        </td>
        <td class="right">{number(model.rows)}</td>
        <td class="right" title={model.columns.join(', ')}>{number(model.columns.length)}</td>
        <td class="right">{lastLoad(model, live.now)}</td>
        <td class="right"><Unmatched name={model.name} loadedAt={model.loadedAt} /></td>
      </tr>
    {/each}
  </Table>
{/if}
{#if deleting}
  <Dialog title="Delete the model {deleting}?" verb="Delete" danger submit={remove} close={() => (deleting = '')}>
    <p>Its rows are deleted. A model that a rule reads cannot be deleted.</p>
  </Dialog>
{/if}
