package bus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// rejected reports the messages that the nodes have rejected since they joined, by reason. It is called once
// a node has responded.
func (e *examination) rejected(ctx context.Context, by map[string]uint64) {
	e.strays()
	var words []string
	for _, reason := range slices.Sorted(maps.Keys(by)) {
		words = append(words, fmt.Sprintf("%d %s", by[reason], reason))
	}
	if len(words) == 0 {
		e.add(Fine, checkRejected, "", "no message rejected since the nodes joined", "")
		return
	}
	if len(by) == 1 && by[membership.ReasonTraitIgnored] > 0 { // servers and SDKs routinely resend whole profiles
		e.add(Note, checkRejected, "", "messages with an ignored trait since the nodes joined: "+words[0]+e.lastRejected(ctx),
			"a resent profile needs no action; see docs/consent.md for who may set a trait")
		return
	}
	e.add(Warning, checkRejected, "", "messages rejected, fully or partly, since the nodes joined: "+strings.Join(words, ", ")+e.lastRejected(ctx),
		"fix the producers: the stream "+subject.StreamRejected+" holds each message, with "+subject.HeaderReason+" and "+subject.HeaderDetail+" in its headers")
}

// lastRejected describes the time and reason of the latest rejection, if it can be read.
func (e *examination) lastRejected(ctx context.Context) string {
	m, err := withTimeout(ctx, e, func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
		stream, err := e.js.Stream(ctx, subject.StreamRejected)
		if err != nil {
			return nil, err
		}
		return stream.GetMsg(ctx, stream.CachedInfo().State.LastSeq)
	})
	if err != nil { // erased, or not permitted: the counts suffice
		return ""
	}
	return fmt.Sprintf("; the latest at %s: %s, %s", m.Time.UTC().Format(time.RFC3339), m.Header.Get(subject.HeaderReason), m.Header.Get(subject.HeaderDetail))
}

// strays checks that a node listens on subjects with an unencoded key. It stores nothing: see probeStream.
func (e *examination) strays() {
	if e.asNode { // a node may not publish there
		return
	}
	for _, root := range []string{"events", "traits"} {
		subj := root + ".usher.probe"
		m := nats.NewMsg(subj)
		m.Header.Set(nats.ExpectedStreamHdr, probeStream)
		_, err := e.request(m)
		if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, nats.ErrPermissionViolation) {
			e.add(Warning, checkRejected, root+".*.>", "messages published with an unencoded key, such as "+root+".ann@example.com, are silently lost: "+err.Error(),
				"allow nodes to subscribe to events.*.> and traits.*.>, and other accounts to import and publish on events.> and traits.>, as in deploy/nats")
			return
		}
	}
}
