// Package traitsync syncs customer tables into user traits, and sends only the values that changed.
//
// A run first reads the tables completely into an external sort by key. So nothing is sent if a table cannot
// be read to its end, no database lock is held while Usher's log is slow, and memory does not grow with the
// tables. The run then merge-joins the users with the ledger, which holds a hash of the values last sent to
// each, and publishes the cells that differ.
//
// A run can be killed at any instant. The ledger marks a batch's keys as in doubt before the batch is
// published, and records its values once the log has stored it. The next run skips the recorded keys and
// resends those in doubt. An update may be stored twice, which is harmless, and none is lost.
//
// [Feed.Run] keeps the ledger in a directory, for "usher sync". [Catalog.Run] runs a stored
// sync on a node, keeps the ledger in JetStream, and can read by a cursor column. That ledger has
// 65,536 pages by the hash of the key, so an incremental run reads and writes only the pages of its rows. A
// token in its head fences a run that has lost its lease.
//
// A stored sync can load a model instead. It then needs no ledger, because it compares its table with the
// stored rows: see model_run.go.
package traitsync
