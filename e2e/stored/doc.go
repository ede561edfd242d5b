// Package stored reads an installation's streams and checks them with the independent auditor: each
// transition that follows from the logs must be stored once, and no other.
//
// It reads the streams with its own consumers, and shares only the stored formats of packages rules/membership and
// bus/subject with the nodes. [Installation.ReadRevisions] reads the definitions and the rows through package bus.
package stored
