<script lang="ts">
  import type { Schemas } from '../api'

  /** A request as a destination sends it. */
  let { request }: { request: Schemas['OutboundPreview'] } = $props()

  /** Indents JSON without parsing it, so that long integers keep their digits. */
  function indent(json: string): string {
    let depth = 0
    const line = () => '\n' + '  '.repeat(Math.max(depth, 0))
    return json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]/g, (token) => {
      if (token === '{' || token === '[') depth++
      if (token === '}' || token === ']') depth--
      if (token.length > 1) return token
      return token === ':' ? ': ' : '}]'.includes(token) ? line() + token : token + line()
    })
  }

  const headers = $derived(Object.entries(request.headers).map(([name, value]) => `\n${name}: ${value}`))
</script>

<pre class="quiet">{request.method} {request.url}{headers.join('')}</pre>
<pre data-testid="request-body">{indent(request.body)}</pre>
