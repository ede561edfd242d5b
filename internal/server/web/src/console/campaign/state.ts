// A campaign's one state. It follows from the pauses of its rule, its messages and their channels, and from the deliveries.

import { SvelteSet } from 'svelte/reactivity'
import { states, type Status } from '../destinations/words'
import { live } from '../live.svelte'
import { listAll } from '../rest'
import { due } from '../timing/due'
import { span } from '../words'
import { periodText, phaseOf } from './dates'

export interface State {
  label: string
  tone: string
  /** What happens to the people who become due. It is absent while the campaign runs. */
  meaning?: string
  paused?: boolean
  /** It runs, but a gap or a model delays some of its messages. */
  holding?: boolean
}

/** The audiences that were campaigns when the destinations were last listed. */
export const campaignKeys = new SvelteSet<string>()

export async function listDestinations(signal?: AbortSignal): Promise<Status[]> {
  const all = await listAll<Status>('destinations', 'destinations', signal)
  const campaigns = messagesByAudience(all)
  for (const key of campaignKeys) if (!campaigns.has(key)) campaignKeys.delete(key)
  for (const key of campaigns.keys()) campaignKeys.add(key)
  return all
}

/** Returns each audience's messages: its destinations on a channel. An audience with a message is a campaign. */
export function messagesByAudience(all: Status[] = []): Map<string, Status[]> {
  const found = new Map<string, Status[]>()
  for (const d of all) {
    if (d.channel && d.audience) found.set(d.audience, [...(found.get(d.audience) ?? []), d])
  }
  return found
}

/** Says how long the messages may wait, such as "1 h". */
export function longestWait(messages: Status[]): string {
  const seconds = Math.max(...messages.map((m) => m.maxAgeSeconds ?? 0))
  return span(1000 * seconds).replace(/ 0 \w+$/, '')
}

/** Reports whether a message waits for the change of its rule to become live. */
function awaitsRule({ ruleRevision = 0 }: Status): boolean {
  const { change, completeRevision = 0 } = live.figures ?? {}
  const reached = change?.live ? change.revision : completeRevision
  return !!change && ruleRevision > reached
}

const troubles: Partial<Record<Status['state'], string>> = {
  throttled: 'The other tool has asked Usher to slow down. Sending continues by itself.',
  outage: 'The other tool is failing. Sending continues when it recovers.',
  blocked: 'The other tool refuses the channel’s credentials or address, which an administrator must correct.',
}

/** Says what holds a running trigger's entries after a gap, and until when. */
function stateOfHold({ reason, until, open, forwarder }: NonNullable<Status['hold']>): State {
  const end = `${due(Date.parse(until))}${open ? ' at the latest' : ''}`
  const sentences = [
    `Messages that follow a wait, such as reminders, are held because ${reason}.`,
    `Events that cancel them may still arrive. The oldest message is held until ${end}.`,
  ]
  if (forwarder) {
    sentences.push(
      'If the forwarder is no longer needed, an administrator can run “usher destinations retire-forwarder”.',
    )
  }
  return { label: 'Holding', tone: 'slow', meaning: sentences.join(' '), holding: true }
}

/** Says for which model a running trigger's entries wait. */
function stateOfRowsWait({ reason, sync, columns }: NonNullable<Status['awaits']>, limit: string): State {
  const sentences = [
    `Messages wait because ${reason}. After ${limit}, they are skipped.`,
    sync ? `See ${sync} under Sources.` : 'An administrator can add the model’s source under Sources.',
  ]
  if (columns?.length) sentences.push('Check the names of the columns in the rule too.')
  return { label: 'Waiting for data', tone: 'slow', meaning: sentences.join(' '), holding: true }
}

const phases: Record<string, State> = {
  scheduled: { label: 'Scheduled', tone: '' },
  ended: { label: 'Ended', tone: '' },
}

/** Returns the state of an audience outside its dates. */
export function stateOfDates(key = ''): State | undefined {
  const period = live.row(key)?.is.schedule
  return period && phases[phaseOf(period, live.now)]
}

export const hasEnded = (key?: string): boolean => stateOfDates(key) === phases.ended

/** Says when an audience starts, ends or ended, or returns ''. */
export function nextDate(key: string): string {
  const period = live.row(key)?.is.schedule
  return period ? periodText(period, live.now) : ''
}

function stateOfMessage(message: Status): State {
  const waiting = `People who become due meanwhile wait up to ${longestWait([message])} for their message, and are then skipped.`
  const channel = `An administrator has paused the channel ${message.channel}.`
  const paused = { tone: 'slow', paused: true }
  const rule = live.row(message.audience ?? '')?.status
  if (message.suspendedBy) {
    const cause = live.row(message.suspendedBy)?.status === 'shadow' ? 'in shadow mode' : 'paused'
    const sentences = [
      `The audience ${live.nameOf(message.suspendedBy)} is ${cause}, so nothing is sent until it is active again.`,
      'People who become due meanwhile get no message, not even later.',
    ]
    if (message.paused) sentences.push('The campaign itself is paused too.')
    if (message.channelPaused) sentences.push(channel)
    return { ...paused, label: 'Paused with its audience', meaning: sentences.join(' ') }
  }
  const pausedByRule = message.state === 'paused' && !message.paused && !message.channelPaused
  if (rule === 'paused' || pausedByRule) {
    const meaning =
      'The rule is paused, so nobody enters. People who become due meanwhile get no message, not even later.'
    return { ...paused, label: 'Paused', meaning: message.channelPaused ? `${meaning} ${channel}` : meaning }
  }
  if (message.paused) {
    const cause = message.restored ? 'A restore from a backup has paused this campaign.' : 'Nothing is sent.'
    return { ...paused, label: 'Paused', meaning: `${cause} ${waiting}${message.channelPaused ? ` ${channel}` : ''}` }
  }
  if (message.channelPaused) return { ...paused, label: 'Paused with its channel', meaning: `${channel} ${waiting}` }
  if (rule === 'shadow') return { label: 'Shadow', tone: 'shadow', meaning: 'In shadow mode, nobody gets the message.' }
  if (message.starting || (message.state === 'running' && awaitsRule(message))) return { label: 'Starting', tone: '' }
  if (message.awaits) return stateOfRowsWait(message.awaits, longestWait([message]))
  if (message.hold) return stateOfHold(message.hold)
  if (message.state === 'running') return stateOfDates(message.audience) ?? states.running
  const state = states[message.state]
  return { ...state, meaning: `${troubles[message.state] ?? state.meaning} ${waiting}` }
}

/** Returns the state of a campaign, which has at least one message. Where they differ, it shows the worst. */
export function stateOf(messages: Status[]): State {
  if (hasEnded(messages[0]!.audience)) return phases.ended!
  const all = messages.map(stateOfMessage)
  const failing = all.find((s) => s.tone === 'bad')
  if (failing) return failing
  const paused = all.filter((s) => s.paused)
  if (paused.length === all.length) return paused.find((s) => s.label === 'Paused') ?? paused[0]!
  if (paused.length) {
    const names = messages.filter((_, i) => all[i]!.paused).map((m) => m.name)
    return { ...paused[0]!, label: 'Partly paused', meaning: `${names.join(', ')}: ${paused[0]!.meaning}` }
  }
  return all.find((s) => s !== states.running) ?? states.running
}

/** A worker group whose oldest transition has waited this many seconds lacks workers that keep up. */
const groupLagMax = 5

/** Returns a destination's state. A group's `running` says that a node serves it, and not that a worker runs. */
export function stateOfDestination(status: Status): State {
  if (status.channel) return stateOf([status])
  if (status.awaits) return stateOfRowsWait(status.awaits, longestWait([status]))
  if (status.hold) return stateOfHold(status.hold)
  if (status.to !== 'workers' || status.state !== 'running') return states[status.state]
  if (status.workers && status.workers.waiting + status.workers.busy === 0) {
    return { label: 'No workers', tone: 'slow', meaning: 'Transitions are kept until a worker asks for them.' }
  }
  if (status.lagSeconds < groupLagMax) return states.running
  const meaning = 'Transitions are waiting. Check that the group’s workers succeed, or start more of them.'
  return { label: 'Falling behind', tone: 'slow', meaning }
}
