// Package console is the console's backend. It shows who is in which audience and why,
// reports the state of the nodes, and lets editors change audiences. Any node serves
// the whole installation.
//
// Without accounts it asks for no password and serves direct local requests only
// ([Here]), or none with [Config.RequireAuth]. Once an account exists everybody signs
// in, over HTTPS unless the request is local, and only editors change audiences.
//
// While no page is open it costs one count of the audiences a minute. It is not on
// the path of events.
package console
