// Package gateway ingests events over HTTP. It implements the APIs that the vendors' event SDKs call, and
// stores their events.
//
// A [Gateway] is an [http.Handler]. Between requests it keeps only caches and rate limits, so any number of
// gateways can serve one installation. It responds with 200 once the logs have acknowledged every event of a
// request, and otherwise with a status that makes the SDK retry. An event may therefore arrive twice, and is
// deduplicated by its messageId. An invalid event is stored like any other, and a node then rejects it.
//
// # More routes
//
// [Gateway.Handle] adds a route that requires a write key:
//
//	g.Handle("GET /v1/me/stream", func(w http.ResponseWriter, r *http.Request, key gateway.Key) {
//		...
//	})
//
// The pattern is [http.ServeMux]'s, and also matches below any prefix and with a trailing slash. Before it
// calls the handler, the gateway answers preflights, sets the CORS headers and checks the key and its
// origins, so the handler never sends 401 or 403. [Refuse] sends an error that every SDK understands. A
// long-running handler must clear the deadlines that [Server] sets, with [http.ResponseController].
package gateway
