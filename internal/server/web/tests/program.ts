import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'

/** A running `usher`, whose path is in the environment's USHER. */
export class Program {
  readonly #process: ChildProcess
  readonly #lines: string[] = []
  #heard = () => {}
  #closed = false

  constructor(...args: string[]) {
    const path = process.env.USHER
    if (!path) throw new Error('USHER has to name the program to test: run `make test-web`')
    this.#process = spawn(path, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    this.#process.on('close', () => {
      this.#closed = true
      this.#heard()
    })
    for (const input of [this.#process.stdout!, this.#process.stderr!]) {
      createInterface({ input }).on('line', (line) => {
        this.#lines.push(line)
        this.#heard()
      })
    }
  }

  /** Waits for a line of output and returns what the pattern's group matched. */
  async line(pattern: RegExp): Promise<string> {
    for (let at = 0; ; ) {
      while (at < this.#lines.length) {
        const match = pattern.exec(this.#lines[at++]!)
        if (match) return match[1] ?? match[0]
      }
      if (this.#closed) throw new Error(`usher ended without printing ${pattern}:\n${this.#lines.slice(-20).join('\n')}`)
      await new Promise<void>((heard) => (this.#heard = heard))
    }
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return
    const ended = new Promise((end) => this.#process.once('exit', end))
    this.#process.kill(signal)
    await ended
  }
}
