package sizes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// A step runs every stepEvery, or less often so that heads are written at writeRate, and so
	// that counting members, which is slow with very many audiences, takes 1/compareShare of the time.
	stepEvery    = time.Second
	writeRate    = 20 << 10 // bytes per second
	compareShare = 20
	// stepMax bounds one step.
	stepMax = 5 * time.Minute
	// idleEvery is how often sizes are compared while there are no transitions. Erasures and
	// deletions can change them without one.
	idleEvery = 15 * time.Second
	// readMax bounds the wait for a direct read.
	readMax = 5 * time.Second
	// backlogMin is the number of waiting transitions from which a consumer is worth creating.
	backlogMin = 1000
	// countMax bounds the transitions between two writes.
	countMax = 100_000
)

// Config connects a recorder to its node.
type Config struct {
	// Started is when the node started. An installation's first recorder counts from the start of that hour.
	Started time.Time
	// Responsible reports whether this node should record now. Several may, at the cost of wasted work.
	Responsible func() bool
	// Members returns the size of every defined audience.
	Members func(context.Context) (map[membership.AudienceKey]int, error)
	Logger  *slog.Logger
}

// Recorder keeps the records up to date.
type Recorder struct {
	Config
	conn     *bus.Conn
	now      func() time.Time
	compared time.Time     // when sizes were last compared after an idle step
	took     time.Duration // by the last comparison
}

// NewRecorder returns a recorder that uses a node's connection.
func NewRecorder(conn *bus.Conn, cfg Config) *Recorder {
	return &Recorder{Config: cfg, conn: conn, now: conn.Now}
}

// Run records until ctx ends. A failed step loses nothing: the next one repeats it.
func (r *Recorder) Run(ctx context.Context) {
	failing := false
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
		pause = stepEvery
		if r.Responsible() {
			size, more, err := r.step(ctx)
			if errors.Is(err, bus.ErrRecordChanged) {
				err = nil // another node recorded first
			}
			if err != nil && !failing && ctx.Err() == nil {
				r.Logger.Warn("size history is delayed", "err", err)
			}
			failing = err != nil
			pause = max(pause, time.Duration(size)*time.Second/writeRate, compareShare*r.took)
			if more {
				pause = 0
			}
		}
	}
}

// step counts new transitions or archives a finished hour. It returns the size of the head, and
// whether more work is waiting.
func (r *Recorder) step(ctx context.Context) (size int, more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	records := r.conn.Records(headKind)
	first := floor(r.Started.UnixMilli(), hour)
	h := &head{Since: first, Time: first, Hour: first, Audiences: map[membership.AudienceKey]*tally{}}
	stored, err := records.GetJSON(ctx, headKey, h)
	if err != nil {
		return 0, false, err
	}
	before, err := json.Marshal(h)
	if err != nil {
		return 0, false, err
	}
	if h.Next != 0 {
		more, err = true, r.archive(ctx, h)
	} else {
		more, err = r.advance(ctx, h)
	}
	if err != nil {
		return len(before), false, err
	}
	after, err := json.Marshal(h)
	if err == nil && (stored.Data == nil || !bytes.Equal(before, after)) {
		_, err = records.Swap(ctx, headKey, after, stored.Revision)
	}
	return len(after), more && err == nil, err
}

// advance counts the transitions after the head's position and, having caught up, updates the sizes.
func (r *Recorder) advance(ctx context.Context, h *head) (more bool, err error) {
	now := r.now()
	room := h.room()
	from := h.Seq
	if more, err := r.catchUp(ctx, h, &room); more || err != nil {
		return more, err
	}
	if at := floor(now.UnixMilli(), hour); at > h.Hour {
		h.Next = at
		return true, nil
	}
	if h.Seq != from {
		r.compared = time.Time{} // once more when idle: a node counts a member after storing its transition
		return false, r.compare(ctx, h, &room)
	}
	if now.Sub(r.compared) < idleEvery {
		return false, nil
	}
	r.compared = now
	return false, errors.Join(r.rewind(ctx, h), r.compare(ctx, h, &room))
}

// catchUp counts the transitions that are stored now. It reports whether it stopped early, at the end of the hour
// or at countMax.
func (r *Recorder) catchUp(ctx context.Context, h *head, room *int) (more bool, err error) {
	count := func(m bus.Stored) bool { return h.count(m, room) }
	if found, err := r.read(ctx, h, count); !found || err != nil {
		return h.Next != 0, err
	}
	extent, err := r.conn.Transitions(ctx)
	if err != nil {
		return false, err
	}
	if extent.Last >= h.Seq+backlogMin { // a consumer costs the server less per message than direct reads
		err := r.conn.EachTransition(ctx, h.Seq, min(extent.Last, h.Seq+countMax), count)
		return h.Next != 0 || h.Seq < extent.Last, err
	}
	for found := true; found && err == nil && h.Seq < extent.Last; {
		found, err = r.read(ctx, h, count)
	}
	return h.Next != 0, err
}

// read passes the next transition to visit, and reports whether there was one that visit accepted. A lagging
// replica skips none. It requests no batch, for which the server would count the pending messages: that takes
// milliseconds once transitions have been deleted, and no transition is stored meanwhile.
func (r *Recorder) read(ctx context.Context, h *head, visit func(bus.Stored) bool) (found bool, err error) {
	request := fmt.Appendf(nil, `{"next_by_subj":">","seq":%d}`, h.Seq+1)
	if h.Seq == 0 {
		request = fmt.Appendf(nil, `{"next_by_subj":">","start_time":%q}`, time.UnixMilli(h.Time).UTC().Format(time.RFC3339Nano))
	}
	ctx, cancel := context.WithTimeout(ctx, readMax)
	defer cancel()
	m, err := r.conn.NATS().RequestWithContext(ctx, "$JS.API.DIRECT.GET."+subject.StreamTransitions, request)
	if err != nil {
		return false, fmt.Errorf("read transitions: %w", err)
	}
	stored, ok, err := parseDirect(m)
	return ok && visit(stored), err
}

// parseDirect returns the message in a response to a direct read, if it has one.
func parseDirect(m *nats.Msg) (_ bus.Stored, ok bool, err error) {
	switch status := m.Header.Get("Status"); status {
	case "":
	case "404":
		return bus.Stored{}, false, nil
	default:
		return bus.Stored{}, false, fmt.Errorf("read transitions: status %s %s", status, m.Header.Get("Description"))
	}
	seq, seqErr := strconv.ParseUint(m.Header.Get(jetstream.SequenceHeader), 10, 64)
	at, timeErr := time.Parse(time.RFC3339Nano, m.Header.Get(jetstream.TimeStampHeaer))
	if err := errors.Join(seqErr, timeErr); err != nil {
		return bus.Stored{}, false, fmt.Errorf("read transitions: %w", err)
	}
	return bus.Stored{Subject: m.Header.Get(jetstream.SubjectHeader), Data: m.Data, Seq: seq, Time: at.UnixNano()}, true, nil
}

// rewind continues by time if the stream ends before the head's position, because it was recreated
// or restored from a backup.
func (r *Recorder) rewind(ctx context.Context, h *head) error {
	extent, err := r.conn.Transitions(ctx)
	if err == nil && extent.Last < h.Seq {
		h.Seq, h.Time = 0, h.Time+1
	}
	return err
}

// compare takes the sizes from the nodes, and deletes the history of deleted audiences.
func (r *Recorder) compare(ctx context.Context, h *head, room *int) error {
	began := time.Now()
	members, err := r.Members(ctx)
	r.took = min(time.Since(began), time.Second)
	if err != nil { // partitions are moving: the sizes derived from transitions stand until the next step
		r.compared = time.Time{}
		r.Logger.Debug("audience sizes are unavailable", "err", err)
		return nil
	}
	for key := range h.Audiences {
		if _, defined := members[key]; defined {
			continue
		}
		if err := r.conn.Records(archiveKind).Purge(ctx, string(key)); err != nil {
			return err
		}
		delete(h.Audiences, key)
	}
	for key, n := range members {
		if n > 0 || h.Audiences[key] != nil {
			h.tally(key, room).size = uint64(max(n, 0))
		}
	}
	return nil
}

// archive moves the finished hour to the audiences' records. Repeating it changes nothing.
func (r *Recorder) archive(ctx context.Context, h *head) error {
	records := r.conn.Records(archiveKind)
	for key, t := range h.Audiences {
		if !t.changed() {
			continue
		}
		var a archive
		stored, err := records.GetJSON(ctx, string(key), &a)
		if err != nil {
			return err
		}
		if a.add(Point{h.Hour, t.size, t.hour}) {
			if _, err := records.SwapJSON(ctx, string(key), a, stored.Revision); err != nil {
				return err
			}
		}
		t.hour, t.archivedSize = Moves{}, t.size
	}
	h.Hour, h.Next = h.Next, 0
	return nil
}

// count adds a transition, unless it belongs to a later hour: then it sets Next and returns false.
func (h *head) count(m bus.Stored, room *int) bool {
	stored := m.Time / int64(time.Millisecond)
	if at := floor(stored, hour); at > h.Hour {
		h.Next = at
		return false
	}
	h.Seq, h.Time = m.Seq, stored
	key, _, ok := subject.ParseTransition(m.Subject)
	kind, cause, err := kindAndCause(m.Data)
	if !ok || err != nil {
		return true
	}
	t, move := h.tally(membership.AudienceKey(key), room), Moves{Entered: 1}
	if kind == membership.Entered {
		t.size++
	} else {
		t.size -= min(t.size, 1)
		move = Moves{Exited: 1}
		if cause.ByTime() {
			move.Timed = 1
		}
	}
	t.hour.add(move)
	t.total.add(move)
	return true
}

// room returns the bytes that are left for further audiences.
func (h *head) room() int {
	room := headBytesMax
	for key := range h.Audiences {
		room -= len(key) + tallyBytes
	}
	return room
}

// tally returns an audience's counts, or a throwaway if there is no room for them.
func (h *head) tally(key membership.AudienceKey, room *int) *tally {
	t := h.Audiences[key]
	if t != nil {
		return t
	}
	t = &tally{partial: h.Overflow}
	if size := len(key) + tallyBytes; len(h.Audiences) < AudiencesMax && size <= *room {
		*room -= size
		h.Audiences[key] = t
	} else {
		h.Overflow = true
	}
	return t
}

// kindAndCause returns a stored transition's type and, of an exit, its cause. It runs for every transition,
// so it avoids decoding a node's JSON, which starts with the type and has only scalars before the cause.
func kindAndCause(data []byte) (membership.TransitionKind, membership.Cause, error) {
	if bytes.HasPrefix(data, []byte(`{"type":"entered",`)) {
		return membership.Entered, "", nil
	}
	if bytes.HasPrefix(data, []byte(`{"type":"exited",`)) {
		_, rest, _ := bytes.Cut(data, []byte(`,"cause":"`))
		if cause, _, ok := bytes.Cut(rest, []byte(`"`)); ok {
			return membership.Exited, membership.Cause(cause), nil
		}
	}
	standing, err := membership.ParseStanding(data)
	return standing.Kind, standing.Cause, err
}
