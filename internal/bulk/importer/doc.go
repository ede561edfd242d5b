// Package importer loads historical events into an installation's conditions.
//
// An import first reads its whole source and groups the events by user in temporary files.
// It adds the retained log's events, to find those that also arrived live, and compares the
// source with earlier imports. It then sends each user's events as messages of type
// [rules.ImportType] through the ordinary event log, so that recovery, erasure and identity
// merges need no second mechanism. Sending a message again changes nothing.
package importer
