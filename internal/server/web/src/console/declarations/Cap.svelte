<script lang="ts">
  import Editor from '../attributes/Editor.svelte'
  import { live } from '../live.svelte'
  import '../manage/manage.css'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { noun } from '../nouns'
  import { route } from '../route.svelte'
  import type { Draft } from '../rule/draft.svelte'
  import Duration from '../rule/Duration.svelte'
  import Findings from '../rule/Findings.svelte'
  import { periods } from '../rule/settings'
  import { isMapping, plain, set } from '../rule/text'

  /** Creates or edits a frequency cap across audiences. */
  const name = route.of
  let typed = $state('')

  const list = (draft: Draft, keys: string[]) =>
    draft.edit((text) => set(text, ['audiences'], keys.length ? keys : null))

  function add(event: SubmitEvent, draft: Draft, keys: string[]) {
    event.preventDefault()
    if (typed.trim()) list(draft, [...new Set([...keys, typed.trim()])])
    typed = ''
  }

  const raised = (keys: string[], i: number) => [...keys.slice(0, i - 1), keys[i]!, keys[i - 1]!, ...keys.slice(i + 1)]
</script>

<Editor kind="cap" {name}>
  {#snippet form(draft)}
    {@const keys = [plain(draft.doc, ['audiences']) ?? []].flat().map(String)}
    {@const written = plain(draft.doc, ['max_entries'])}
    {@const limit = isMapping(written) ? written : {}}
    {@const scope = live.row(keys[0] ?? '')?.is.scope}
    {@const offered = (live.rows ?? []).filter((r) => !keys.includes(r.key) && (!keys.length || r.is.scope === scope))}
    {@const put = (to: object) => draft.edit((text) => set(text, ['max_entries'], to))}
    <div class="manage">
      <div class="panel">
        <p>Limits how often each {noun(scope)} enters these audiences in total.</p>
        <div class="fields">
          <TextField
            label="Entries at most"
            inputmode="numeric"
            bind:value={() => String(limit.count ?? ''), (n) => put({ ...limit, count: /^\d+$/.test(n) ? +n : n })}
          />
          <SelectField
            label="Period"
            bind:value={
              () => String(limit.per ?? ''), (per) => put({ count: limit.count, ...(per ? { per } : { within: '7d' }) })
            }
            options={[
              ['', 'within a sliding window'],
              ...Object.entries({ ...periods, ...('tz' in limit && { day: 'per day' }) }),
            ]}
          />
        </div>
        {#if !limit.per}
          <div class="window"><Duration value={limit.within} put={(within) => put({ ...limit, within })} /></div>
        {/if}
        <h2>Audiences, highest priority first</h2>
        {#each keys as key, i (i)}
          {@const others = keys.filter((k) => k !== key)}
          <p class="heading">
            <b>{i + 1}. {live.nameOf(key)}</b>
            <span class="actions">
              {#if i > 0}
                <button class="button small" aria-label="Move up {key}" onclick={() => list(draft, raised(keys, i))}>
                  Move up
                </button>
              {/if}
              <button class="button small" aria-label="Remove {key}" onclick={() => list(draft, others)}>Remove</button>
            </span>
          </p>
        {/each}
        <form class="actions" onsubmit={(e) => add(e, draft, keys)}>
          <TextField label="Audience" bind:value={typed} list="cap-audiences" placeholder="Its key" />
          <button class="button">Add audience</button>
        </form>
        <datalist id="cap-audiences">
          {#each offered.slice(0, 200) as row (row.key)}<option value={row.key}>{row.name}</option>{/each}
        </datalist>
        <Findings {draft} findings={draft.checked?.findings ?? []} />
      </div>
    </div>
  {/snippet}
</Editor>

<style>
  form.actions {
    align-items: end;
  }
  .window {
    display: flex;
    gap: 8px;
    max-width: 280px;
  }
</style>
