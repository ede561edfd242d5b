/** Returns the user and the expiry that a token names, or neither if it is no token. It checks no signature. */
export function claims(token: unknown): { sub?: string; exp?: number } {
  try {
    const bytes = atob((token as string).split('.')[1]!.replace(/-/g, '+').replace(/_/g, '/'))
    // The payload is UTF-8, and a 64-bit user ID would lose digits as a number.
    return JSON.parse(decodeURIComponent(escape(bytes)).replace(/("sub":\s*)(-?\d+)/, '$1"$2"'))
  } catch {
    return {}
  }
}
