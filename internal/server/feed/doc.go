// Package feed tells a browser which audiences its visitor is in, and then each
// change, as server-sent events.
//
// A [Feed] answers these requests:
//
//	GET  /v1/me/stream   the memberships, then each entry and exit, and public attributes
//	POST /v1/me/token    a token for a visitor who has not signed in
//	GET  /v1/usher.js    a script that asks for both
//	POST /ofrep/v1/evaluate/flags[/{key}]   the same values for OpenFeature
//
// A page needs no more than this, beside its event SDK:
//
//	<script src="https://GATEWAY/v1/usher.js?writeKey=KEY"></script>
//	<script>usher.on("entered", "hesitating", show).on("exited", "hesitating", hide)</script>
//
// Who is told what goes by a token, never by what a page claims. For a visitor
// who has not signed in the gateway makes one, for the random id that the event
// SDK gave the browser. For a user the site's backend makes it ([Sign]); it is a
// JSON Web Token, so that any language can.
//
// A stream has no gap and no repetition, also over lost connections: each change
// carries its place in the stream of transitions, the browser names the last one
// that it has when it connects again, and everything after that is read there. If
// that change is no longer stored, as after a restore, the memberships are sent again.
package feed
