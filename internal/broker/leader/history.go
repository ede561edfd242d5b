package leader

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const stepTimeout = 10 * time.Second

// Header returns the message's header, which is nil if it is missing or invalid.
func (m *Message) Header() nats.Header {
	header, _ := nats.DecodeHeadersMsg(m.Headers)
	return header
}

// Predecessor returns the sequence that the message's compare-and-set expected on its subject, or 0.
func (m *Message) Predecessor() uint64 {
	seq, _ := strconv.ParseUint(m.Header().Get(nats.ExpectedLastSubjSeqHdr), 10, 64)
	return seq
}

// History returns the messages of a subject, oldest first. It follows the predecessors of the last one, so that the
// server reads none of the files in between. It searches only for those before a missing one, which a crash can restore.
func History(ctx context.Context, nc *nats.Conn, stream, subject string) ([]*Message, error) {
	r := subjectReader{nc, stream, subject}
	before, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	all, err := r.chain(ctx)
	if len(all) == 0 || r.missing(before, all) <= 0 {
		return all, err
	}
	after, err := r.state(ctx) // a deletion meanwhile is no reason to search
	if err != nil {
		return nil, err
	}
	q := Query{Seq: 1, Next: subject}
	for i := range min(r.missing(before, all), r.missing(after, all)) {
		m, err := r.get(ctx, q)
		if m == nil || m.Seq >= all[i].Seq {
			return all, err
		}
		all, q.Seq = slices.Insert(all, i, m), m.Seq+1
	}
	return all, nil
}

// Latest returns the last message of each subject that matches a filter, the newest first. It reads one at a time:
// for a batch, the server would read all their files in one go, and store nothing meanwhile.
func Latest(ctx context.Context, nc *nats.Conn, stream, filter string) ([]*Message, error) {
	r := subjectReader{nc, stream, filter}
	state, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	var latest []*Message
	for subject := range state.Subjects {
		m, err := r.get(ctx, Query{Last: subject})
		if err != nil {
			return nil, err
		}
		if m != nil {
			latest = append(latest, m)
		}
	}
	slices.SortFunc(latest, func(a, b *Message) int { return cmp.Compare(b.Seq, a.Seq) })
	return latest, nil
}

type subjectReader struct {
	nc              *nats.Conn
	stream, subject string
}

func (r subjectReader) get(ctx context.Context, q Query) (*Message, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return Get(ctx, r.nc, r.stream, q)
}

func (r subjectReader) chain(ctx context.Context) (all []*Message, err error) {
	for q := (Query{Last: r.subject}); ; {
		m, err := r.get(ctx, q)
		if err != nil {
			return nil, err
		}
		if m == nil || m.Subject != r.subject {
			return all, nil
		}
		all, q = slices.Insert(all, 0, m), Query{Seq: m.Predecessor()}
		if q.Seq == 0 || q.Seq >= m.Seq {
			return all, nil
		}
	}
}

// missing returns how many of the messages that a state has counted are not in a chain.
func (r subjectReader) missing(state *jetstream.StreamState, chain []*Message) int {
	counted := sort.Search(len(chain), func(i int) bool { return chain[i].Seq > state.LastSeq })
	return int(state.Subjects[r.subject]) - counted
}

func (r subjectReader) state(ctx context.Context) (*jetstream.StreamState, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	body, _ := json.Marshal(map[string]string{"subjects_filter": r.subject}) // cannot fail: strings
	m, err := r.nc.RequestWithContext(ctx, "$JS.API.STREAM.INFO."+r.stream, body)
	if err != nil {
		return nil, err
	}
	var response struct {
		Error *jetstream.APIError
		State jetstream.StreamState
	}
	if err := json.Unmarshal(m.Data, &response); err != nil {
		return nil, err
	}
	if response.Error != nil {
		return nil, response.Error
	}
	return &response.State, nil
}
