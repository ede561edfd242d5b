import { expect } from '@playwright/test'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'

/** Starts a vendor that accepts every message. */
export async function startReceiver() {
  const received = new Map<string, unknown>() // by content, because a restart may repeat a request
  const server = createServer(async (request, response) => {
    const body = await json(request)
    received.set(JSON.stringify(body), body)
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const expected: object[] = []
  return {
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Waits until it has exactly these messages and those of earlier calls. */
    async receives(...messages: object[]) {
      expected.push(...messages)
      await expect.poll(() => new Set(received.values())).toEqual(new Set(expected))
    },
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
  }
}
