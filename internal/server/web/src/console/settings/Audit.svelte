<script lang="ts">
  import type { Schemas } from '../api'
  import Loading from '../Loading.svelte'
  import { Action, debounced, Latest } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import Table from '../manage/Table.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { clock, number } from '../words'
  import { day } from './words'

  type Page = Schemas['AuditList']

  const limit = 50
  const groups = [
    ['', 'All'],
    ['definitions', 'Definitions'],
    ['lists', 'List uploads'],
    ['destinations', 'Destination operations'],
    ['syncs', 'Source runs'],
    ['keys', 'Write keys'],
    ['tokens', 'API tokens'],
    ['accounts', 'Accounts'],
    ['auth', 'Sign-ins'],
    ['members', 'Exports'],
    ['erasures', 'Erasures'],
  ] as const

  let filter = $state({ actor: '', action: '', object: '' })
  const log = new Latest<Page>()
  const paging = new Action()

  /** Appends the next records to a page. A filtered response may be empty although more follow. */
  async function extend({ records, next }: Page, signal?: AbortSignal): Promise<Page> {
    const wanted = Object.entries(filter).flatMap(([name, value]) => (value.trim() ? [[name, value.trim()]] : []))
    const before = records.length
    do {
      const query = new URLSearchParams([
        ...wanted,
        ['limit', String(limit)],
        ...(next ? [['after', String(next)]] : []),
      ])
      const page = await rest<Page>('GET', `audit?${query}`, undefined, signal)
      ;[records, next] = [[...records, ...page.records], page.next]
    } while (next && records.length === before)
    return { records, next }
  }

  $effect(() => {
    void Object.values(filter)
    return debounced(log, (signal) => extend({ records: [] }, signal))
  })

  function summary({ items = [], omitted, revision, detail }: Schemas['ControlAuditRecord']): string {
    const changed = (items ?? [])
      .map((item) => [item.kind, item.name, item.change].filter(Boolean).join(' '))
      .join(', ')
    return [changed, omitted && `${number(omitted)} more`, detail, revision && `revision ${revision}`]
      .filter(Boolean)
      .join('; ')
  }
</script>

<div class="fields">
  <SelectField label="Action" bind:value={filter.action} options={groups} />
  <TextField label="Actor" placeholder="An account, token or node" bind:value={filter.actor} />
  <TextField label="Object" placeholder="An audience's key, or a name" bind:value={filter.object} />
</div>
{#if log.error}<p class="warning" role="status">{log.error}</p>{:else if !log.value}<Loading />{/if}
{#if log.value}
  {@const page = log.value}
  <Table label="Audit log" columns={['Time', 'Actor', 'Action', 'Change']}>
    {#each page.records as record (record.id)}
      <tr>
        <td><time datetime={record.time}>{day(record.time)} {clock(Date.parse(record.time))}</time></td>
        <td>{record.actor.name} <span class="quiet">via {record.actor.via}</span></td>
        <td class="mono">{record.action}</td>
        <td class="wraps">
          {summary(record)}
          {#if record.unconfirmed}<span class="tag slow">Running or interrupted</span>{/if}
        </td>
      </tr>
    {:else}
      <tr><td class="quiet" colspan="4">No matching records.</td></tr>
    {/each}
  </Table>
  {#if page.next}
    <div class="actions">
      <button class="button" disabled={paging.busy} onclick={() => paging.run(() => log.read(() => extend(page)))}>
        Earlier records
      </button>
    </div>
  {/if}
{/if}
