// Package sdkevent reads events as the SDKs of Segment, RudderStack and Jitsu
// send them and rewrites them in the form that Usher stores.
//
// The gateway reads requests with [ParseBatch]. Commands that read recorded
// events use [NormalizeLine]. Both go through [Event.Normalize], so an event
// means the same on either path.
//
// The package does not validate events: the decoder in package rules does. It is
// pure: the caller supplies the arrival time and the generator of message ids.
package sdkevent
