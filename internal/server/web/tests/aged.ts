import { expect } from '@playwright/test'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import type { Node } from './node'

/** Calls the JetStream API of a node's embedded server. */
async function jetStream<T>(node: Node, subject: string, request = {}): Promise<T> {
  const { hostname, port } = new URL(node.nats)
  const input = connect(Number(port), hostname)
  const body = JSON.stringify(request)
  const inbox = `_INBOX.${crypto.randomUUID()}`
  input.write(`CONNECT {}\r\nSUB ${inbox} 1\r\nPUB $JS.API.${subject} ${inbox} ${body.length}\r\n${body}\r\n`)
  try {
    for await (const line of createInterface({ input })) if (line.startsWith('{')) return JSON.parse(line)
    throw new Error(`no response on ${subject}`)
  } finally {
    input.destroy()
  }
}

/** Purges all but the last message of each log, as if the retention had passed. The node must have processed them. */
export async function age(node: Node, restart: () => Promise<void>) {
  const logs = ['LOG_0', 'LOG_1']
  const infos = await Promise.all(
    logs.map((log) => jetStream<{ state: { last_seq: number } }>(node, `STREAM.INFO.${log}`)),
  )
  await restart() // stores the checkpoints
  for (const [i, log] of logs.entries()) {
    const seq = infos[i]!.state.last_seq
    expect(await jetStream(node, `STREAM.PURGE.${log}`, { seq })).toMatchObject({ purged: seq - 1 })
  }
  await restart()
}
