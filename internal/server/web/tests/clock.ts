import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'

/**
 * Gives the programs that start during its lifetime a wall clock that can be set. They need the build of
 * e2e/program/withclock, which it makes unless USHER_WITH_CLOCK names one.
 */
export class Clock {
  readonly #folders = [mkdtempSync(join(tmpdir(), 'usher-clock-'))]
  readonly #file = join(this.#folders[0]!, 'clock')
  readonly #ordinary = process.env.USHER

  constructor() {
    this.set(Date.now())
    process.env.USHER = process.env.USHER_WITH_CLOCK ?? this.#build()
    process.env.CLOCK = this.#file
  }

  #build(): string {
    const env = { ...process.env, CGO_ENABLED: '0' } // as in the end-to-end tests, whose build cache it shares
    const options = { cwd: '../../..', env, encoding: 'utf8' } as const
    const binary = execFileSync('go', ['run', '-trimpath', './e2e/program/withclock'], options).trim()
    this.#folders.push(dirname(binary))
    return binary
  }

  /** No program may be running: the file is truncated, and a node would miss its heartbeats. */
  set(time: number) {
    const ahead = Buffer.alloc(8)
    ahead.writeBigInt64BE(BigInt(Math.round((time - Date.now()) / 1000)))
    writeFileSync(this.#file, ahead)
  }

  [Symbol.dispose]() {
    process.env.USHER = this.#ordinary
    delete process.env.CLOCK
    for (const folder of this.#folders) rmSync(folder, { recursive: true })
  }
}
