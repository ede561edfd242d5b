import { type Product, products } from './goods'

/** Stock is the shop's back office. It changes the product table, which a stored sync then loads into Usher. */
export class Stock {
  soldOut: Product[] = $state([])
  busy: boolean = $state(false)
  problem: string = $state('')

  constructor() {
    void this.#request('stock', 'GET')
  }

  isSoldOut(product: Product): boolean {
    return this.soldOut.some((other) => other.id === product.id)
  }

  sellOut(product: Product): Promise<void> {
    return this.#request(`stock/${product.id}/sell-out`, 'POST')
  }

  restock(product: Product): Promise<void> {
    return this.#request(`stock/${product.id}/restock`, 'POST')
  }

  async #request(path: string, method: 'GET' | 'POST'): Promise<void> {
    this.busy = true
    this.problem = ''
    try {
      const response = await fetch(path, { method })
      const body = (await response.json()) as { soldOut?: string[]; message?: string }
      if (response.ok) this.soldOut = products.filter((product) => body.soldOut?.includes(product.id))
      else this.problem = `Usher has not loaded the stock: ${body.message}`
    } catch {
      this.problem = 'The shop is not responding.'
    } finally {
      this.busy = false
    }
  }
}
