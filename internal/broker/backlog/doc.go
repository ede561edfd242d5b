// Package backlog reads old transitions without stopping new ones.
//
// The server stores nothing in TRANSITIONS while it serves a read. To find an audience's next transition, it needs the
// index of every file on the way. It builds one in about 20 ms, and keeps it for two idle minutes. If Ann entered in
// January and Ben in June, one pull of a consumer can therefore stop the stream for a thousand files.
//
// A [Scout] prevents that for any consumer: it has those files indexed first, with one request for each. A [Reader]
// uses one to load the current members, and then follows their changes. Where memory allows, a [Keeper] prevents the
// indexes from expiring.
package backlog
