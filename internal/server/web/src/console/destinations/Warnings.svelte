<script lang="ts">
  import { sentence } from '../words'

  interface Finding {
    message: string
    remedy?: string
  }

  /** The warnings about a draft that one of its controls can correct. */
  let { warnings, control }: { warnings: Finding[]; control: 'mode' | 'users' | 'fields' } = $props()

  /** The node's remedies name YAML fields. These name the form's controls. */
  const remedies: [start: string, control: typeof control, words: string][] = [
    ['add mode: trigger', 'mode', 'Choose the mode Trigger'],
    ['add users: known', 'users', 'Select “Skip anonymous users”, or add a field that identifies them'],
    ['add it to carry', 'fields', 'Carry it in the audience, or choose another source'],
    ['add on_exit', 'fields', 'Carry it on exits too, or choose the mode Trigger'],
    ['add on_change', 'fields', 'Make the audience send changes of the carried field'],
    ['add trusted_only', 'fields', 'Make the audience ignore public keys for it'],
    ['remove from_pages', 'fields', 'Make the audience ignore traits set by browsers'],
  ]

  const shown = $derived(
    warnings.flatMap(({ message, remedy = '' }) => {
      const [, place = 'fields', words = remedy] = remedies.find(([start]) => remedy.startsWith(start)) ?? []
      const text = message
        .replace(/^destination \S+ /, '')
        .replace(/(^|\s)map\.(\S+)/g, (_, before: string, name: string) => `${before || 'the field '}“${name}”`)
        .replace(/\bdata\.(\w+)/g, '“$1”')
      return place === control ? [`${sentence(text)} ${sentence(words)}`] : []
    }),
  )
</script>

{#each shown as text, i (i)}<p class="warning">{text}</p>{/each}
