<script lang="ts">
  import type { Schemas } from '../api'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { listAll } from '../rest'
  import { number, span } from '../words'

  type Consumer = Schemas['DestinationConsumer']

  const all = new Polled(5000, (signal?: AbortSignal) => listAll<Consumer>('consumers', 'consumers', signal))
  const figures: string[] = ['Pending', 'Lag', 'Dead letters']
</script>

{#if all.value?.length || all.error}
  <div>
    <h2>Durable consumers</h2>
    <p class="quiet">Your own programs read transitions from NATS through these.</p>
  </div>
{/if}
{#if all.error}<p class="warning">{all.error}</p>{/if}
{#if all.value?.length}
  <Table label="Durable consumers" columns={['Name', ...figures]} right={figures}>
    {#each all.value as consumer (consumer.name)}
      <tr>
        <th scope="row">
          {consumer.name}
          {#if consumer.stuck}<span class="tag bad">Stuck</span>{/if}
        </th>
        <td class="right">{number(consumer.pending)}</td>
        <td class="right">{span(consumer.lagSeconds * 1000)}</td>
        <td class="right"><span class={consumer.deadLetters ? 'tag bad' : ''}>{number(consumer.deadLetters)}</span></td>
      </tr>
    {/each}
  </Table>
{/if}
