// Package importer loads historical events into an installation's conditions.
//
// An import first reads its whole source and groups the events by user in temporary files.
// It adds the retained log's events, to find those that also arrived live, and compares the
// source with earlier imports. It then sends each user's events as messages of type
// [rules.ImportType] through the ordinary event log, so that recovery, erasure and identity
// merges need no second mechanism. Sending a message again changes nothing.
//
// An imported event's place is derived from its time and name instead of the log, so a condition recognizes
// it in a repeated message, after an edit and after a merge. The key's ledger lists each imported event with
// its messageId, its live copy and the lifetime sums that have taken it, since those forget places. A live
// copy is fed at the imported event's place. The ledger stays with the key that the message named, and each
// merged history carries the entries of its period to the user. A backfill has no ledger, so its copies are
// dropped when an edited condition inherits their originals.
package importer
