// Package feed streams a visitor's memberships to a browser as server-sent events: first the current ones,
// then each change.
//
// A [Feed] serves these requests:
//
//	GET  /v1/me/stream   the memberships, then each entry and exit, and public attributes
//	POST /v1/me/token    a token for an anonymous visitor
//	GET  /v1/usher.js    a script that requests both
//	POST /ofrep/v1/evaluate/flags[/{key}]   the same values for OpenFeature
//
// Besides its event SDK, a page needs only this:
//
//	<script src="https://GATEWAY/v1/usher.js?writeKey=KEY"></script>
//	<script>usher.on("entered", "hesitating", show).on("exited", "hesitating", hide)</script>
//
// A token identifies the visitor; a page's own claim never does. For an anonymous visitor the gateway issues
// one, for the random ID that the event SDK gave the browser. For a user, the site's backend signs it
// (usher.SignVisitor). It is a JSON Web Token, so that any language can sign it.
//
// A stream has no gaps or duplicates, even across reconnects. Each event's ID holds its position in the
// transitions stream. The browser sends its last ID when it reconnects, and the feed reads all later
// transitions. If that transition is no longer stored, as after a restore, the memberships are sent again.
// The visitor's actor says what the memberships are, and which transitions are later: see resume.go.
package feed
