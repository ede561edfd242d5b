// Package source reads rows from databases, files, folders and object storage,
// each row as a key and a JSON object. [Open] returns the [Reader] for a [Table].
//
// Rows are streamed in source order and none is retained. Numbers keep all their
// digits, instants become RFC 3339 in UTC, JSON keeps its structure, and a value
// of unknown type is text.
//
// A reader only decodes its format. One binding then applies the declared types to the rows of any
// source and checks their values, and one event stream turns rows into events for every command.
//
// Sources that need a large library are in the packages below drivers, and work only in a program that imports them.
package source
