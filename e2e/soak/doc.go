// Package soak runs the real binary with its default retentions through 40 days of a shop: visits, sign-ins,
// orders, a stored sync, a trigger, a campaign on a channel, a mirror, edits, erasures, restarts, a second node and a
// backup. Run it with `make soak`.
//
// The auditor judges the transitions, from a copy of the streams that retention does not reach. A model of the
// customers judges each message. After two more days, with another crash and a second node,
// every command and console page must work.
//
// Each day has the same traffic, so costs must level off once the first visitors have expired. They are counted,
// not timed, so a busy machine gives the same result.
//
// Only the wall clock is shifted, three times a day. The build makes the hourly and daily purges follow it. Other
// timers, including those of NATS, run in real time. The retentions of known users, 90 and 365 days, are not reached.
package soak
