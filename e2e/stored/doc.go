// Package stored reads an installation's streams and checks them with the independent auditor: each
// transition that follows from the logs must be stored once, and no other.
//
// It reads with its own consumers and shares no code with the nodes, except the stored formats of packages
// rules/membership and bus/subject.
package stored
