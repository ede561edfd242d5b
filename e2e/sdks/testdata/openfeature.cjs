const assert = require('node:assert/strict')
const { createHmac, randomUUID } = require('node:crypto')
const { OFREPProvider } = require('@openfeature/ofrep-provider')
const { OpenFeature } = require('@openfeature/server-sdk')
const { open } = require('./browser.cjs')

const [api, gateway, lookupToken, publicKey, serverKey] = process.argv.slice(2)
const { key, secret } = JSON.parse(publicKey)
const bearer = (token) => [['Authorization', `Bearer ${token}`]]

async function view(who, id) {
  const body = JSON.stringify({ ...who, event: 'Viewed', properties: { id } })
  const response = await fetch(`${gateway}/v1/track`, { method: 'POST', headers: bearer(serverKey), body })
  assert.equal(response.status, 200)
}

async function eventually(read, want) {
  for (const end = Date.now() + 60_000; ; await new Promise((again) => setTimeout(again, 20))) {
    try {
      return assert.deepEqual(await read(), want)
    } catch (error) {
      if (Date.now() > end) throw error
    }
  }
}

async function serverClient(baseUrl, token) {
  const domain = randomUUID()
  await OpenFeature.setProviderAndWait(domain, new OFREPProvider({ baseUrl, headers: bearer(token) }))
  return OpenFeature.getClient(domain)
}

async function server() {
  const client = await serverClient(api, lookupToken)
  const [ann, nobody] = [{ targetingKey: 'ann' }, { targetingKey: 'nobody' }]
  await view({ userId: 'ann' }, 'kettle')
  await view({ userId: 'ann' }, 'teapot')
  await eventually(() => client.getNumberValue('views', -1, ann), 2)
  assert.equal(await client.getBooleanValue('risk', false, ann), true)
  assert.equal(await client.getBooleanValue('risk', true, nobody), false)
  assert.equal(await client.getNumberValue('views', -1, nobody), 0)
  assert.equal(await client.getStringValue('attribute:latest', '', ann), 'teapot')
  assert.deepEqual(await client.getObjectValue('recent', [], ann), ['teapot', 'kettle'])
  assert.deepEqual(await client.getObjectValue('recent', ['default'], nobody), ['default'])
  const code = async (flag, context, from = client) => (await from.getBooleanDetails(flag, false, context)).errorCode
  assert.equal(await code('unknown', ann), 'FLAG_NOT_FOUND')
  assert.equal(await code('views', ann), 'TYPE_MISMATCH')
  assert.equal(await code('risk', {}), 'TARGETING_KEY_MISSING')
  assert.equal(await code('viewer', ann, await serverClient(api, key)), 'GENERAL')
  assert.equal(await code('viewer', { targetingKey: randomUUID() }, await serverClient(gateway, serverKey)), 'GENERAL')
  assert.equal(await code('v1', { targetingKey: randomUUID() }, await serverClient(gateway, key)), 'FLAG_NOT_FOUND')
}

function sign(sub) {
  const parts = [{ alg: 'HS256' }, { sub, exp: Date.now() / 1000 + 3600 }]
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`
}

async function browser() {
  const visitor = randomUUID()
  const imports = {
    '@openfeature/core': '/sdk/@openfeature/core/dist/esm/index.js',
    '@openfeature/web-sdk': '/sdk/@openfeature/web-sdk/dist/esm/index.js',
    '@openfeature/ofrep-core': '/sdk/@openfeature/ofrep-web-provider/node_modules/@openfeature/ofrep-core/index.esm.js',
    '@openfeature/ofrep-web-provider': '/sdk/@openfeature/ofrep-web-provider/index.esm.js',
  }
  const statuses = new Set()
  const [start, login] = process.env.WEB_SNIPPET.trim().split(/\n(?=.*after a login)/)
  const { page, close } = await open(
    `<script type="importmap">${JSON.stringify({ imports })}</script><script type="module">
      const [gateway, writeKey, anonymousId] = ${JSON.stringify([gateway, key, visitor])}
      ${start.replace('pollInterval: 5000', 'pollInterval: 100')}
      window.logIn = async (usherToken) => {
        ${login.replace('u_42', 'ann')}
      }
      window.first = OpenFeature.getClient().getObjectValue('recent', [])
      window.client = OpenFeature.getClient()
    </script>`,
    (page) => page.on('response', (response) => response.url().includes('/ofrep/') && statuses.add(response.status())),
  )
  try {
    await page.waitForFunction(() => window.client)
    const values = () => page.evaluate(() => [client.getBooleanValue('viewer', true), client.getObjectValue('recent', ['default'])])
    assert.deepEqual(await values(), [false, ['default']])
    assert.equal(await page.evaluate(() => client.getObjectDetails('recent', []).reason), 'DEFAULT')
    await eventually(() => statuses.has(304), true) // the page can read the ETag across origins
    await view({ anonymousId: visitor }, 'mug')
    await eventually(values, [true, ['mug']])
    const codes = await page.evaluate(() => [client.getBooleanDetails('risk', false).errorCode, client.getNumberDetails('views', 0).errorCode])
    assert.deepEqual(codes, ['FLAG_NOT_FOUND', 'FLAG_NOT_FOUND'])

    // A returning visitor's first answer is current, although the provider has seen an older one.
    const site = page.url()
    await page.goto('about:blank')
    await view({ anonymousId: visitor }, 'cup')
    const backend = await serverClient(api, lookupToken)
    await eventually(() => backend.getObjectValue('recent', [], { targetingKey: visitor }), ['cup', 'mug'])
    await page.goto(site)
    await page.waitForFunction(() => window.client)
    assert.deepEqual(await page.evaluate(() => window.first), ['cup', 'mug'])

    await page.evaluate((usherToken) => logIn(usherToken), sign('ann'))
    await eventually(values, [true, ['teapot', 'kettle']])
  } finally {
    await close()
  }
}

server()
  .then(browser)
  .catch((error) => {
    console.error(error)
    process.exit(1)
  })
