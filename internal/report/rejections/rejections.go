// Package rejections finds the messages that nodes rejected recently, and says how to fix their producer.
//
// A log acknowledges a message before a node reads it, so a producer does not learn of a rejection. Commands
// that would otherwise just show nothing use this package to name the cause.
//
// Its work does not grow with the REJECTED stream: it reads single messages that the server finds in its
// index, newest first, and at most [readMax] of them.
package rejections

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// ageMax is how long a rejection counts as recent.
	ageMax = time.Hour
	// readMax bounds the sequences of the stream that one search reads.
	readMax = 200
	// searchTimeout bounds one search. Its result is what it has read by then.
	searchTimeout = time.Second

	// Follow searches every pollMin. While rejections keep coming, it slows down to pollMax.
	pollMin, pollMax = time.Second, time.Minute
)

// Rejection is one rejected message.
type Rejection struct {
	At     time.Time
	Reason string // one of the Reason constants of package membership
	Detail string
	// Key is the key in the message's body, or empty if it has none. The log does not keep the key of the
	// subject.
	Key membership.UserKey

	sequence uint64 // in the stream
	subject  string // names the partition
}

// Of returns, for each reason, the latest recent rejection that concerns a key of the partition p, newest
// first. It returns nothing if the connection may not read rejections.
//
// A message whose body has another key, or none, may have been published on this key's subject. It is
// included if it reached the key's partition. Compare [Rejection.Key] to tell the two kinds apart.
func Of(ctx context.Context, nc *nats.Conn, key membership.UserKey, p int) []Rejection {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if !leader.Permitted(ctx, nc, subject.StreamRejected) {
		return nil
	}
	// Rejections in other partitions may have pushed this one out of the latest readMax.
	ofPartition, _ := get(ctx, nc, leader.Query{Last: subject.Rejected(p)}) // nil after an error
	found := latest(ctx, nc, 0)
	if ofPartition != nil && ofPartition.recent() {
		found = append(found, *ofPartition)
	}
	var own, possible []Rejection
	for _, r := range found {
		switch {
		case r.Key == key:
			own = append(own, r)
		case r.subject == subject.Rejected(p) && r.mayHaveSubjectOf(key):
			possible = append(possible, r)
		}
	}
	return append(firstPerReason(own), firstPerReason(possible)...)
}

// Follow reports the latest recent rejection for each reason, and then new ones, until ctx ends. It returns
// at once if the connection may not read rejections.
func Follow(ctx context.Context, nc *nats.Conn, report func(Rejection)) {
	var after uint64
	busy := 0 // consecutive searches that found something
	for {
		search, cancel := context.WithTimeout(ctx, searchTimeout)
		if !leader.Permitted(search, nc, subject.StreamRejected) {
			cancel()
			return
		}
		found := latest(search, nc, after)
		cancel()
		for _, r := range firstPerReason(found) {
			report(r)
		}
		pause := pollMin
		if len(found) == 0 {
			busy = 0
		} else {
			after = found[0].sequence
			pause = retry.Backoff(busy, pollMin, pollMax)
			busy++
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// latest returns the recent rejections after a sequence, newest first. An error ends the search early.
func latest(ctx context.Context, nc *nats.Conn, after uint64) []Rejection {
	last, err := get(ctx, nc, leader.Query{Last: subject.RejectedAll})
	if err != nil || last == nil || last.sequence <= after || !last.recent() {
		return nil
	}
	found := []Rejection{*last}
	for sequence := last.sequence - 1; sequence > after && last.sequence-sequence < readMax; sequence-- {
		r, err := get(ctx, nc, leader.Query{Seq: sequence})
		if err != nil {
			break
		}
		if r == nil { // erased or expired
			continue
		}
		if !r.recent() {
			break
		}
		found = append(found, *r)
	}
	return found
}

// get returns the selected rejection, or nil if there is none.
func get(ctx context.Context, nc *nats.Conn, q leader.Query) (*Rejection, error) {
	m, err := leader.Get(ctx, nc, subject.StreamRejected, q)
	if err != nil || m == nil {
		return nil, err
	}
	header, err := nats.DecodeHeadersMsg(m.Headers)
	if err != nil {
		return nil, fmt.Errorf("rejected message %d: %w", m.Seq, err)
	}
	key, _ := rules.SenderOf(m.Data)
	return &Rejection{
		At: m.Time, Reason: header.Get(subject.HeaderReason), Detail: header.Get(subject.HeaderDetail), Key: key,
		sequence: m.Seq, subject: m.Subject,
	}, nil
}

func (r *Rejection) recent() bool { return time.Since(r.At) < ageMax }

// mayHaveSubjectOf reports whether a message in a key's partition may have been published on that key's
// subject, although its body does not have the key.
func (r *Rejection) mayHaveSubjectOf(key membership.UserKey) bool {
	switch r.Reason {
	case membership.ReasonMisrouted:
		return true
	case membership.ReasonBadSubject: // the detail ends with the subject's key
		return strings.HasSuffix(r.Detail, strconv.Quote(string(key)))
	case membership.ReasonSignIn: // a refused link has no key in its body, but the detail quotes both ids
		return r.Key == "" && strings.Contains(r.Detail, strconv.Quote(string(key)))
	default:
		return r.Key == ""
	}
}

// firstPerReason returns the first rejection of each reason. It leaves out unusable snapshots, which are kept
// in the same stream but are no producer's messages.
func firstPerReason(all []Rejection) []Rejection {
	var first []Rejection
	for _, r := range all {
		seen := slices.ContainsFunc(first, func(f Rejection) bool { return f.Reason == r.Reason })
		if !seen && r.Reason != string(partition.SnapshotUnusable) {
			first = append(first, r)
		}
	}
	return first
}
