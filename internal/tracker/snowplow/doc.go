// Package snowplow translates the requests of Snowplow's trackers into the calls that the other SDKs send.
//
// The calls then take the same path as those: package sdkevent normalizes them, and the decoder in package rules
// validates them. The translation resolves no schema: it reads only the name in a schema's URI.
//
// Snowplow has no identify call, and a gateway cannot know whether a user id is new to a device. So every event
// with both ids repeats the device's as previousId, which makes it a merge. A node withholds the repetitions
// until the device has been used anonymously or by another user, as it does under --link-calls.
package snowplow
