// Package backup writes an installation to a file and restores it, on the
// same servers or on others.
//
// The file is a zip archive with one entry per stream, in the archive format of
// nats-server 2.15. It preserves sequences and timestamps, on which membership
// records, checkpoints and ingestion time depend. The manifest is written last, so
// an unfinished file is never mistaken for a backup.
//
// A restored installation is in the state that a crash would have left at about the
// time the logs were read: partition owners resume from their checkpoints, and no
// transition is published twice.
//
// A restore succeeds, leaves the previous installation in place, or leaves a marker
// on the servers that keeps nodes from starting. See [File.ReplaceWith].
package backup
