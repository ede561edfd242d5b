// Package forwarding declares what a forwarder and the nodes tell each other. The forwarder asks which installation
// it publishes to, and reports the messages of its stream that did not count.
//
// A report has a fixed reason and sequences, but nothing of a message, because no erasure could find that.
package forwarding

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// SubjectIdentity is the query for the installation's [Identity].
	SubjectIdentity = subject.ImportPrefix + "installation"
	// SubjectReport is the request that stores a [Report] among the rejected messages.
	SubjectReport = subject.ImportPrefix + "forward-report"
	// SubjectQueuedReport takes a [Report] while no node responds. It is no key's subject, so STRAYS keeps the report
	// for the next node.
	SubjectQueuedReport = "events.usher.forward-report"
	// HeaderCount is the number of messages that a stored report stands for.
	HeaderCount = "Usher-Count"

	// rangesMax bounds a report's ranges, and rangesShown those in its description.
	rangesMax, rangesShown = 64, 8
	// nameMax is the longest name of a stream or consumer that NATS accepts.
	nameMax = 255
)

// Identity tells installations apart.
type Identity struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
}

// String names the installation for an operator.
func (i Identity) String() string {
	if i.Name == "" {
		return i.ID + " (unnamed)"
	}
	return fmt.Sprintf("%q (%s)", i.Name, i.ID)
}

// Range is the first and the last of consecutive sequences.
type Range [2]uint64

// Report says why messages of a stream did not count.
type Report struct {
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Reason   Reason `json:"reason"`
	Count    uint64 `json:"count"`
	// Sequences include all of the messages. Beyond the bound, the last range includes others too.
	Sequences []Range `json:"sequences,omitempty"`
}

// Add adds the messages of a range.
func (r *Report) Add(added Range) {
	r.Count += added[1] - added[0] + 1
	r.cover(added)
}

// Merge adds the messages of a later report.
func (r *Report) Merge(later *Report) {
	r.Count += later.Count
	for _, added := range later.Sequences {
		r.cover(added)
	}
}

func (r *Report) cover(added Range) {
	if n := len(r.Sequences); n > 0 {
		last := &r.Sequences[n-1]
		if added[0] == last[1]+1 || n == rangesMax {
			*last = Range{min(last[0], added[0]), max(last[1], added[1])}
			return
		}
	}
	r.Sequences = append(r.Sequences, added)
}

// Decode reads a report, which any producer may have sent.
func Decode(data []byte) (*Report, error) {
	r := new(Report)
	if err := json.Unmarshal(data, r); err != nil {
		return nil, fmt.Errorf("read a forwarder's report: %w", err)
	}
	switch {
	case !slices.Contains(Reasons(), r.Reason):
		return nil, errors.New("a forwarder's report has an unknown reason")
	case !isName(r.Stream) || !isName(r.Consumer):
		return nil, errors.New("a forwarder's report needs the names of its stream and its consumer")
	case len(r.Sequences) > rangesMax:
		return nil, fmt.Errorf("a forwarder's report has over %d ranges", rangesMax)
	}
	return r, nil
}

func isName(name string) bool {
	isForbidden := func(r rune) bool { return r <= ' ' || r == '.' }
	return name != "" && len(name) <= nameMax && !strings.ContainsFunc(name, isForbidden)
}

// Encode returns the report as JSON.
func (r *Report) Encode() []byte {
	data, _ := json.Marshal(r) // it has no value that can fail
	return data
}

// Rejection returns the report as a message for the stream REJECTED.
func (r *Report) Rejection() *nats.Msg {
	m := nats.NewMsg(r.Reason.Subject())
	m.Data = r.Encode()
	m.Header.Set(subject.HeaderReason, r.Reason.Code())
	m.Header.Set(subject.HeaderDetail, "stream "+r.Stream+": "+r.String())
	if r.Count > 0 {
		m.Header.Set(HeaderCount, strconv.FormatUint(r.Count, 10))
		m.Header.Set(nats.MsgIdHdr, fmt.Sprintf("forward%x", sha256.Sum256(m.Data))) // it may also have been queued
	}
	return m
}

// String describes the report, without its stream.
func (r *Report) String() string {
	if !r.Reason.HasMessages() {
		return "the forwarders of the consumer " + r.Consumer + " " + r.Reason.problem()
	}
	count, label := strconv.FormatUint(r.Count, 10)+" messages", "sequences"
	if r.Count == 1 {
		count, label = "1 message", "sequence"
	}
	if r.Reason == Removed { // they may have had other subjects, or have been forwarded just before a crash
		count = "up to " + count
	}
	return fmt.Sprintf("%s %s (consumer %s, %s %s)", count, r.Reason.problem(), r.Consumer, label, r.describeSequences())
}

func (r *Report) describeSequences() string {
	var words []string
	for i, one := range r.Sequences {
		switch {
		case i == rangesShown:
			return fmt.Sprintf("%s and more up to %d", strings.Join(words, ", "), r.Sequences[len(r.Sequences)-1][1])
		case one[0] == one[1]:
			words = append(words, strconv.FormatUint(one[0], 10))
		default:
			words = append(words, fmt.Sprintf("%d-%d", one[0], one[1]))
		}
	}
	return strings.Join(words, ", ")
}
