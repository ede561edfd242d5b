// Package notice declares the notifications that nodes publish to subscribers. They hold no personal data, are not
// stored, and can be lost or repeated.
package notice

import "time"

// SubjectErased carries an [Erased].
const SubjectErased = "usher.notice.erased"

// SequencesMax bounds the sequences of one notice, so that it fits a message of 64 KB.
const SequencesMax = 2000

// Erased names the transitions that an erasure deletes. No exit follows an erased entry.
type Erased struct {
	// Sequences are positions in the stream of transitions.
	Sequences []uint64 `json:"sequences"`
}

// SubjectElected carries an [Elected]. Every node publishes it, also when it starts.
const SubjectElected = "usher.notice.elected"

// Elected says that the stream of transitions has a new leader. Only a leader republishes what it stores, so the
// subscribers of audiences.> may have missed the transitions that were being stored during the election.
type Elected struct {
	// At identifies the election.
	At time.Time `json:"at"`
}
