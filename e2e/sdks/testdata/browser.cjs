const { createReadStream } = require('node:fs')
const { createServer } = require('node:http')
const { join } = require('node:path')
const { chromium } = require('playwright-core')

/** Opens a page in a real browser. Below /sdk/ it has what npm has installed. */
async function open(html, prepare = () => {}) {
  const site = createServer((request, response) => {
    if (request.url.startsWith('/sdk/')) {
      response.setHeader('Content-Type', 'text/javascript')
      createReadStream(join(process.env.NODE_PATH, request.url.slice('/sdk/'.length))).pipe(response)
    } else {
      response.setHeader('Content-Type', 'text/html')
      response.end(request.url === '/' ? html : '')
    }
  })
  await new Promise((listening) => site.listen(0, '127.0.0.1', listening))
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'], // no SDK reaches its vendor
  })
  const page = await browser.newPage()
  page.on('pageerror', (error) => console.error(error))
  prepare(page)
  await page.goto(`http://127.0.0.1:${site.address().port}/`)
  return { page, close: () => Promise.all([browser.close(), site.close()]) }
}

/** Opens a page until the gateway has said of so many events that they are stored. */
async function send(html, events) {
  let stored = 0
  let done
  const all = new Promise((then) => (done = then))
  const { close } = await open(html, (page) => {
    page.on('requestfailed', (request) => console.error(request.failure().errorText, request.url()))
    page.on('response', (answer) => {
      const request = answer.request()
      console.error(answer.status(), request.method(), request.url(), `after ${stored} events`)
      if (request.method() !== 'POST' || answer.status() !== 200) return
      stored += request.postDataJSON().batch?.length ?? 1
      if (stored >= events) done()
    })
  })
  await all
  await close()
}

module.exports = { open, send }
