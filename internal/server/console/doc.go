// Package console serves a node's HTTP address: the console and its backend, the HTTP API,
// health checks and metrics. Any node serves the whole installation.
//
// Every route is in one table with the scope that it requires ([Console.Routes]). A guard
// identifies the caller by token or session, enforces the scope, and ends a running
// response when its credential ends. Without a credential it admits only local requests
// and direct look-ups, under the conditions of docs/security.md.
//
// While no page is open it costs one count of the audiences a minute. It is not on
// the path of events.
package console
