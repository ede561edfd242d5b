package subject

import "fmt"

// KeyMax is the greatest length of a user's key, in bytes, before encoding.
const KeyMax = 256

// Token is a user's key, encoded for use in a subject by [Encode]. Keys and tokens correspond one to one, and
// most keys, such as u_42, are their own token.
type Token string

// PartitionsMax is the greatest number of partitions of an installation.
const PartitionsMax = 1024

// Mapping is one account-level subject mapping of the server.
type Mapping struct {
	Source      string // the subjects on which producers publish
	Destination string // the subject under which the server stores such a message
}

// Mappings returns the subject mappings that route events.<key> and traits.<key> to their partition's log. The
// NATS server applies them, so all messages of one user reach one log, in order, without any node.
func Mappings(partitions int) []Mapping {
	return []Mapping{
		{Source: EventsAll, Destination: logDestination(partitions, KindEvents)},
		{Source: TraitsAll, Destination: logDestination(partitions, KindTraits)},
	}
}

// logDestination returns a subject of a log in the server's syntax. The server replaces {{partition(P,1)}} by the
// [Partition] of the source's first wildcard, which is the token.
func logDestination(partitions int, kind Kind) string {
	return fmt.Sprintf("%s{{partition(%d,1)}}.%s", logPrefix, partitions, kind)
}

// Partition returns the partition of a user, from 0 to partitions-1: the
// 32-bit FNV-1a hash of the token modulo the number of partitions. It is what
// nats-server computes for {{partition(P,1)}}, so it can never change.
//
// Partitions must be at least 1; Partition panics otherwise.
func Partition(t Token, partitions int) int {
	if partitions < 1 {
		panic(fmt.Sprintf("subject: %d partitions", partitions))
	}
	const offset32, prime32 = 2166136261, 16777619
	hash := uint32(offset32)
	for i := range len(t) {
		hash ^= uint32(t[i])
		hash *= prime32
	}
	return int(uint64(hash) % uint64(partitions))
}
