// package.json exports this file only to server runtimes, so a browser build that imports it fails.

const utf8 = (text: string) => new TextEncoder().encode(text)
const base64 = (bytes: Uint8Array) => btoa(String.fromCharCode(...bytes))
const base64url = (bytes: Uint8Array) => base64(bytes).replace(/=/g, '').replace(/\+/g, '-').replace(/\//g, '_')

/** Returns a token, valid for an hour, with which a page follows a user. Take the ID from the authenticated session. */
export async function signVisitor(secret: string | undefined, userId: string | number): Promise<string> {
  if (!secret) throw new Error("signVisitor: the write key's signing secret is missing")
  if (typeof userId === 'string' ? !userId : !Number.isSafeInteger(userId))
    throw new Error('signVisitor: the user ID must be a non-empty string or an integer')
  const claims = { sub: String(userId), exp: Math.floor(Date.now() / 1000) + 3600 }
  const text = [{ alg: 'HS256', typ: 'JWT' }, claims].map((part) => base64url(utf8(JSON.stringify(part)))).join('.')
  const key = await crypto.subtle.importKey('raw', utf8(secret), { name: 'HMAC', hash: 'SHA-256' }, false, ['sign'])
  return `${text}.${base64url(new Uint8Array(await crypto.subtle.sign('HMAC', key, utf8(text))))}`
}
