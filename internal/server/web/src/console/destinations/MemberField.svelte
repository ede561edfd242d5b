<script lang="ts">
  import type { Schemas } from '../api'
  import { question } from '../ask'
  import { debounced, Latest } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import { short } from '../words'

  /** Chooses a member of an audience, or the empty key for an invented entry. `real` preselects a member. */
  let {
    label,
    audience,
    real = false,
    key = $bindable(),
  }: { label: string; audience: string; real?: boolean; key: string } = $props()

  const members = new Latest<string[]>()

  $effect(() => {
    const of = audience
    return debounced(members, async (signal) => {
      const page = of
        ? await question('members', { audience: of, limit: 20 }, signal).catch(() => undefined)
        : undefined
      const keys = (page as Schemas['MembersPage'] | undefined)?.members.map((m) => m.key) ?? []
      if (!signal.aborted && !keys.includes(key)) key = (real && keys[0]) || ''
      return keys
    })
  })
</script>

<SelectField
  {label}
  bind:value={key}
  options={[['', 'A test user'], ...(members.value ?? []).map((k) => [k, `Member ${short(k, 40)}`] as const)]}
/>
