// Copies the events of Segment's or RudderStack's browser SDK to the Usher gateway that served this script.
// The SDK's other destinations are not affected. See docs/gateway.md.
(function () {
  "use strict";
  const script = new URL(document.currentScript.src);
  const endpoint = new URL("batch" + script.search, script).href;
  const QUEUE_MAX = 1000; // events; the oldest are discarded
  const BATCH_BYTES = 30000; // browsers allow a page 64 KiB of keepalive requests, which other SDKs share
  const TIMEOUT_MS = 15000;
  const queue = []; // events as JSON text, not yet acknowledged
  let sending = false;

  const size = (text) => new Blob([text]).size;
  const body = (events) => `{"batch":[${events.join(",")}],"sentAt":"${new Date().toISOString()}"}`;

  // Returns the oldest events that fit in one request, at least one.
  function nextBatch() {
    let bytes = 0;
    const end = queue.findIndex((event, i) => (bytes += size(event)) > BATCH_BYTES && i > 0);
    return queue.slice(0, end < 0 ? queue.length : end);
  }

  // Returns the seconds to wait before a retry (0 if the gateway names none), or null if no retry would help.
  async function post(events) {
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), TIMEOUT_MS);
    try {
      // A text/plain request without custom headers needs no CORS preflight.
      const response = await fetch(endpoint, { method: "POST", body: body(events), signal: abort.signal });
      if (response.status === 429 || response.status >= 500) return Number(response.headers.get("Retry-After")) || 0;
      if (!response.ok) console.warn("Usher refused events:", await response.text());
      return null;
    } catch {
      return 0;
    } finally {
      clearTimeout(timer);
    }
  }

  // Sends one request at a time, so that events arrive in order.
  async function drain() {
    sending = true;
    for (let failures = 0; queue.length > 0; ) {
      queue.splice(0, queue.length - QUEUE_MAX);
      const events = nextBatch();
      const retryAfter = await post(events);
      if (retryAfter === null) {
        queue.splice(0, events.length);
        failures = 0;
      } else {
        const backoff = Math.min(30000, 250 * 2 ** failures++) * (0.5 + Math.random());
        await new Promise((resolve) => setTimeout(resolve, Math.max(backoff, retryAfter * 1000)));
      }
    }
    sending = false;
  }

  // A closing page cancels its requests. The events stay queued in case it comes back: Usher deduplicates them.
  let leaving = false;
  addEventListener("pageshow", () => (leaving = false));
  addEventListener("pagehide", () => {
    leaving = true;
    if (queue.length > 0) navigator.sendBeacon(endpoint, body(nextBatch()));
  });

  function copy(event) {
    const text = JSON.stringify({ ...event, sentAt: undefined, writeKey: undefined });
    queue.push(text);
    if (leaving) navigator.sendBeacon(endpoint, body([text]));
    else if (!sending) drain();
  }

  let analytics;
  const segment = {
    name: "Usher",
    type: "destination",
    version: "1.0.0",
    isLoaded: () => true,
    load: async (_, instance) => void (analytics = instance),
  };
  const rudderstack = { isReady: () => true };
  for (const type of ["track", "page", "screen", "identify", "group", "alias"]) {
    segment[type] = (context) => {
      // These are the ids that Segment's own destination fills in.
      const user = analytics.user();
      const event = { ...context.event };
      event.userId = event.userId || user.id();
      event.anonymousId = event.anonymousId || user.anonymousId();
      if (type === "alias") event.previousId = event.previousId || user.id() || event.anonymousId;
      copy(event);
      return context;
    };
    rudderstack[type] = (_analytics, _logger, event) => copy(event.message);
  }
  window.usherPlugin = { segment, rudderstack };
})();
