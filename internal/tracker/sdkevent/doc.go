// Package sdkevent reads events as the SDKs of Segment, RudderStack and Jitsu
// send them and rewrites them in the form that Usher stores.
//
// The gateway reads requests with [ParseBatch]. Commands that read recorded
// events use [NormalizeLine]. Both go through [Event.Normalize], so an event
// means the same on either path.
//
// An event is scanned once, and written once, by [Event.JSON]. The steps between
// them read and set members of its context without going through its text again.
//
// The package does not validate events: the decoder in package rules does. It is
// pure: the caller supplies the arrival time and the generator of message ids.
package sdkevent
