<script lang="ts">
  import { untrack } from 'svelte'
  import { dryRun, type Plan } from '../campaign/plan'
  import { live } from '../live.svelte'
  import DeleteResource from '../manage/DeleteResource.svelte'
  import { type Fields, readFields, textOf, withChanges } from '../manage/document'
  import { Action } from '../manage/request.svelte'
  import { getResource, putResource, type Resource } from '../manage/resource'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { navigateWhileShown } from '../route.svelte'
  import { same } from '../rule/text'
  import { daytime, type Hours } from '../timing/hours'
  import HoursPicker from '../timing/HoursPicker.svelte'
  import NeedsLevel from '../timing/NeedsLevel.svelte'
  import type { Channel } from './channel'
  import ChannelHours from './ChannelHours.svelte'
  import ConnectionForm from './ConnectionForm.svelte'
  import { documentOf, formOf } from './form'

  /** Adds a channel, or edits a stored one. `consents` are those that need no declaration. */
  let { stored, consents }: { stored?: Resource; consents: string[] } = $props()

  const original = untrack(() => stored?.text ?? '')
  const spec: Partial<Channel> = readFields(original)
  const storedHours = untrack(() => stored?.spec.send_during as Hours | undefined)
  const before = {
    ...formOf({ ...spec, destination: spec.channel }),
    address: spec.address?.trait ?? 'email',
    field: textOf(spec.address?.field),
    region: textOf(spec.address?.region),
    consent: textOf(spec.consent),
    exclude: textOf(spec.exclude),
    count: textOf(spec.limit?.count),
    within: spec.limit?.within ?? '7d',
    tests: [spec.test_addresses ?? []].flat().join(', '),
    hasHours: !!storedHours,
    hours: storedHours ?? daytime(),
  }
  let form = $state(structuredClone(before))
  const declaring = $state({ inverted: false, explicit: true })
  let newHours = $state.raw<Plan>()
  const hours = $derived(form.hasHours ? $state.snapshot(form.hours) : undefined)
  const saving = new Action()
  const navigate = navigateWhileShown()
  const undeclared = $derived(consents.includes(form.consent.trim()) ? '' : form.consent.trim())

  function channelOf(f: typeof before): Fields {
    const { to, url, secret, credentials, headers, rate } = documentOf(f)
    return {
      channel: f.name,
      to,
      url,
      secret,
      credentials,
      headers,
      rate,
      address: { trait: f.address.trim(), field: f.field.trim() || undefined, region: f.region.trim() || undefined },
      consent: f.consent.trim(),
      exclude: f.exclude.trim(),
      limit: f.count && { count: Number(f.count), within: f.within.trim() },
      send_during: f.hasHours ? f.hours : undefined,
      test_addresses: f.tests.trim() && f.tests.split(',').flatMap((address) => address.trim() || []),
    }
  }

  async function save() {
    const text = withChanges(original, channelOf(before), channelOf($state.snapshot(form)))
    if (undeclared) {
      // A declaration discards data, so the channel is checked first.
      const values = declaring.inverted ? { withdrawn: true, granted: [false, null] } : {}
      const resubscribe = declaring.explicit ? 'explicit' : undefined
      const declaration = withChanges('', {}, { consent: undeclared, ...values, resubscribe })
      await dryRun(`${declaration}---\n${text}`)
      await rest('POST', 'definitions', { text: declaration, wait: true })
    }
    const plan = stored && !same(hours, storedHours) ? await dryRun(text) : undefined
    if (plan?.campaignHours?.length) {
      newHours = { ...plan, text }
      return
    }
    await putResource('channel', form.name, text, stored)
    navigate('#/destinations')
  }

  /** Stores the channel and its campaigns' audiences in one apply, unless someone has changed any of them. */
  async function saveWithCampaigns(text: string) {
    const { version } = await getResource('channel', form.name)
    if (version !== stored!.version) throw new Error(`${form.name} was changed by someone else. Reload the page.`)
    await rest('POST', 'definitions', { text, revision: newHours!.revision, wait: true })
    navigate('#/destinations')
  }
</script>

<div class="columns">
  <ConnectionForm bind:form named={!!stored} submit={() => saving.run(save)}>
    <section class="card panel" aria-label="Recipients">
      <div class="fields">
        <TextField
          label="Address trait"
          hint="Send it from your server or a source."
          bind:value={form.address}
          required
        />
        <TextField
          label="Address field"
          hint="Optional. For SMS through Klaviyo, enter profile.phone_number."
          bind:value={form.field}
        />
        <TextField
          label="Country of phone numbers"
          hint="Optional. A code such as US, for numbers without a country code."
          bind:value={form.region}
          pattern="[A-Za-z][A-Za-z]"
        />
        <TextField
          label="Consent trait"
          hint="The trait that records who agreed. For service messages, such as receipts, enter “none”."
          bind:value={form.consent}
          list="consents"
          required
        />
        <TextField
          label="Never send to"
          hint="Optional. An audience or a list."
          bind:value={form.exclude}
          list="user-audience-keys"
        />
        <TextField
          label="Most messages per person"
          hint="Optional. Counts all campaigns together."
          bind:value={form.count}
          pattern="\d+"
        />
        {#if form.count}<TextField label="Within" hint="Such as 24h or 7d." bind:value={form.within} required />{/if}
        <TextField label="Rate limit" hint="Optional. The vendor's limit, such as 100/s." bind:value={form.rate} />
        <TextField
          label="Test addresses"
          wide
          hint="Tests go only to these. Separate them with commas."
          bind:value={form.tests}
        />
      </div>
      <datalist id="consents">
        {#each consents as name (name)}<option>{name}</option>{/each}
      </datalist>
      {#if undeclared}
        <label class="check"><input type="checkbox" required />Treat {undeclared} as consent</label>
        <p class="quiet">
          Your pages can then always opt a person out, but only your servers and verified users can opt in. Earlier
          opt-ins from unverified visitors are discarded for good.
        </p>
        <label class="check">
          <input type="checkbox" bind:checked={declaring.inverted} />True means opted out
        </label>
        <p class="quiet">
          {declaring.inverted
            ? 'Everybody who has not opted out gets messages, including people without this trait.'
            : 'Without this option, only people whose trait is true get messages.'}
        </p>
        <label class="check">
          <input type="checkbox" bind:checked={declaring.explicit} />Keep opt-outs until an explicit renewal
        </label>
        <p class="quiet">
          Without this option, your server can undo an opt-out by resending an old profile, for example at a checkout.
          With it, only a call with <code>context.renews</code>, or a changed value in a sync, subscribes the person
          again.
        </p>
      {/if}
    </section>
    <section class="card panel" aria-label="Sending hours">
      <h2>Sending hours</h2>
      <label class="check">
        <input type="checkbox" bind:checked={form.hasHours} disabled={!live.hasTiming} />Set sending hours
      </label>
      <NeedsLevel />
      {#if form.hasHours}
        <HoursPicker bind:value={form.hours} />
        <p class="quiet">At other times, the messages of all campaigns wait. Tests are sent at once.</p>
      {/if}
    </section>
    {#if saving.error}<p class="failure" role="alert">{saving.error}</p>{/if}
    <div class="actions">
      <button class="button main" disabled={saving.busy}>{stored ? 'Save' : 'Connect channel'}</button>
      <a class="button" href="#/destinations">Cancel</a>
    </div>
  </ConnectionForm>
  {#if stored}
    <div class="actions">
      <DeleteResource kind="channel" name={stored.name} back="#/destinations">
        Delete its campaigns first.
      </DeleteResource>
    </div>
  {/if}
</div>
{#if newHours?.campaignHours}
  <ChannelHours
    text={newHours.text}
    {hours}
    campaigns={newHours.campaignHours}
    save={saveWithCampaigns}
    close={() => (newHours = undefined)}
  />
{/if}
