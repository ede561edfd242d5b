// Tries a launch without storing anything.

import type { Schemas } from '../api'
import { rest } from '../rest'

type Result = Schemas['ChangeResult']

/** Says whether a campaign's audience should have its channel's hours. */
export type HoursAdvice = NonNullable<Result['campaignHours']>[number]

/** The documents to store, and what the node says of them. */
export type Plan = Result & { text: string }

export const dryRun = (text: string, signal?: AbortSignal): Promise<Result> =>
  rest<Result>('POST', 'definitions', { text, dryRun: true }, signal)

/** It throws if the apply would overwrite somebody's work. */
function refuseOverwrites({ items }: Result) {
  for (const { kind, name, change } of items) {
    const replaces = change === 'changed'
    if (kind === 'destination' ? change !== 'added' : kind === 'audience' && replaces) {
      throw new Error(`The ${kind} ${name} already exists. Choose another name.`)
    }
    if (replaces) {
      throw new Error(`The ${kind} ${name} was changed by someone else. Reload the page.`)
    }
  }
}

export const adviceFor = (
  result: Pick<Result, 'campaignHours'> | undefined,
  key: string,
): HoursAdvice['advice'] | undefined => result?.campaignHours?.find((c) => c.audience === key)?.advice

/** Plans the launch of the campaign `key`. It takes `withHours`, whose audience has the channel's, if the node advises that. */
export async function planLaunch(key: string, text: string, withHours: string, signal?: AbortSignal): Promise<Plan> {
  let plan = { ...(await dryRun(text, signal)), text }
  if (adviceFor(plan, key) === 'copy') plan = { ...(await dryRun(withHours, signal)), text: withHours }
  refuseOverwrites(plan)
  return plan
}
