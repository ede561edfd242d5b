// Package traitsync brings what a company knows of its customers into their traits,
// and sends only what changed.
//
// A run reads the tables whole, at the pace of the source, into files that are
// sorted by key; so nothing of it is sent if a table cannot be read to its end, no
// lock of a database is held while Usher's log takes its time, and memory does not
// grow with the tables. Then it walks over the people in the order of their keys,
// beside the ledger, which holds a hash of what each was sent last, and publishes
// the cells that differ.
//
// A run can be killed at any instant. Before a batch is published the ledger notes
// its keys as being in doubt, and once the log has stored it, what was sent. So the
// next run passes over what is done, and sends again what is in doubt: an update
// may be stored twice, which changes nothing, and none is lost.
//
// [Feed.Run] keeps the ledger in a directory, for "usher sync". [Catalog.Run] runs a stored
// sync on a node, keeps the ledger in JetStream, and can read by a cursor column.
package traitsync
