import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Program } from './program'

/** A node of its own for each test, with its data. */
export class Node {
  readonly data = mkdtempSync(join(tmpdir(), 'usher-console-'))
  program!: Program
  console!: string
  nats!: string

  async start(...more: string[]): Promise<this> {
    const at = (url?: string) => (url ? new URL(url).host : '127.0.0.1:0') // again where it was
    this.program = new Program('serve', '--data', this.data, '--partitions', '2', '--listen', at(this.nats), '--http', at(this.console), ...more)
    this.nats = await this.program.line(/^ +NATS +(\S+)/)
    this.console = await this.program.line(/^ +console +(\S+)/)
    return this
  }

  run(...args: string[]): string {
    return execFileSync(process.env.USHER!, [...args, '--nats', this.nats], { encoding: 'utf8', stdio: 'pipe' })
  }

  apply(text: string) {
    const file = join(this.data, 'audience.yaml')
    writeFileSync(file, text)
    this.run('apply', file)
  }

  async [Symbol.asyncDispose]() {
    await this.program.stop()
    rmSync(this.data, { recursive: true })
  }
}

/** Publishes what `usher publish` would not: it returns once the server has it. */
export async function publish(nats: string, subject: string, body: string) {
  const { hostname, port } = new URL(nats)
  const server = connect(Number(port), hostname)
  server.write(`CONNECT {"verbose": true}\r\nPUB ${subject} ${Buffer.byteLength(body)}\r\n${body}\r\n`)
  for (let said = ''; said.split('+OK').length < 3; ) said += (await once(server, 'data'))[0]
  server.destroy()
}

export const bigCart = `audience: big-cart
name: Big cart, not paid
when:
  event: Product Added
  where: {price: {gte: 100}}
  since: Order Completed
`
export const added = '{"event": "Product Added", "properties": {"price": 120}}'
