// Package migrate converts a data directory of evaluation 1 (commit 098f7d5) into
// one that a node upgrades like a directory of evaluation 15.
//
// It copies the directory, starts an embedded server on the copy and rewrites three
// buckets: definitions, snapshots and checkpoints. Logs, transitions and durable
// consumers keep their sequence numbers. The source directory is only read.
//
// Evaluation 1 stored counters and partial matches; later evaluations store the
// events behind them. The converter takes those events from the log where it still
// has them, and otherwise writes stand-ins that give the same results.
package migrate
