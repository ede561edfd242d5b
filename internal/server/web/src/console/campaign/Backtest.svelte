<script lang="ts">
  import type { Schemas } from '../api'
  import { question } from '../ask'
  import type { Channel } from '../destinations/channel'
  import Loading from '../Loading.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import { counted, noun } from '../nouns'
  import { count, number, roughly } from '../words'
  import { people } from './schedule'

  type Sends = Schemas['RecordedSends']

  /** What a campaign would have sent lately. `repeated` counts the people who would have had two messages in a row. */
  let {
    yaml,
    scope,
    channel,
    repeated = $bindable(),
  }: { yaml: string; scope: string; channel: Channel; repeated: number } = $props()

  const periodMax = 3 * 86_400_000 // the log's default retention
  const backtest = new Latest<Sends & { period: number; incomplete: boolean }>()

  async function replay(definitions: string, channel: string, until: number, signal: AbortSignal) {
    const since = until - periodMax
    const sum = { messages: 0, recipients: 0, most: 0, limited: 0, repeated: 0, period: periodMax, incomplete: false }
    for (let partition = 0, partitions = 1; partition < partitions; partition++) {
      const { of, past } = await question('preview', { definitions, channel, partition, since, until }, signal)
      if (!past?.sends) throw new Error('The node returned no backtest.')
      partitions = of
      for (const key of ['messages', 'recipients', 'limited', 'repeated'] as const) sum[key] += past.sends[key]
      sum.most = Math.max(sum.most, past.sends.most)
      sum.period = Math.min(sum.period, until - past.begins)
      sum.incomplete ||= !!past.unknown?.length
    }
    return sum
  }

  $effect(() => {
    const [definitions, name] = [yaml, channel.channel]
    backtest.value = undefined
    backtest.error = ''
    return debounced(backtest, (signal) => replay(definitions, name, Date.now(), signal))
  })

  $effect(() => {
    repeated = backtest.value?.repeated ?? 0
  })

  const recipients = (n: number) => (scope ? `for ${counted(n, scope)}` : `to ${people(n)}`)
</script>

{#if backtest.error}
  <p class="quiet">The backtest failed: {backtest.error}</p>
{:else if backtest.value}
  {@const { messages, most, limited, period, incomplete } = backtest.value}
  <p data-testid="sends">
    In the last {period > periodMax - 3_600_000 ? '3 days' : roughly(period)}, it would have sent
    {#if messages}
      <b>up to {count(messages, 'message')}</b>
      {recipients(backtest.value.recipients)}, and <b>at most {number(most)}</b>
      {scope ? `for one ${noun(scope)}` : 'to one person'}.
    {:else}
      nothing.
    {/if}
    {#if limited}The channel’s limit would have stopped {number(limited)} more.{/if}
  </p>
  <p class="quiet">
    {#if messages}
      These figures allow for the {scope ? 'cap' : 'cap, the holdout and the channel’s limit'}. They do not allow for {scope
        ? 'the channel’s limit, '
        : ''}missing addresses, opt-outs or other campaigns.
    {:else}
      That is expected if the rule waits longer than this period before it sends.
    {/if}
    {#if incomplete}The rule also reads older history, which the backtest lacks, so the real figures can differ.{/if}
  </p>
{:else}
  <Loading what="Replaying recent events" />
{/if}
