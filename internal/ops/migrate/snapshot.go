package migrate

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// storedUser is one snapshot of the partition that is being converted.
type storedUser struct {
	user
	name     string // its key in the bucket
	hadParts bool
	envelope *partition.Snapshot
	replay   *session.Session // has seen the user's logged events; nil before the first
}

// convertSnapshots holds one partition's users in memory.
func (m *migration) convertSnapshots(ctx context.Context, p int) error {
	users, err := m.readSnapshots(ctx, p)
	if err != nil {
		return err
	}
	ev := rules.NewEvaluator()
	if err := m.replayLog(ctx, p, users, ev); err != nil {
		return err
	}
	for i, u := range users {
		users[i] = nil
		if u.envelope.State, err = u.convert(ev, m.sessionConfig()); err != nil {
			if err := m.unreadable(u.key, err); err != nil {
				return err
			}
			continue
		}
		if err := m.putSnapshot(ctx, u.name, partition.EncodeSnapshot(u.envelope), u.hadParts); err != nil {
			return err
		}
		m.report.Users++
		seen := map[findingKey]bool{}
		for _, f := range u.findings {
			if key := (findingKey{f.Code, f.Message, f.Audience}); !seen[key] {
				seen[key] = true
				m.report.add(f, u.key)
			}
		}
	}
	return nil
}

func (m *migration) sessionConfig() session.Config { return session.Config{Idle: m.installation.Idle} }

func (m *migration) unreadable(key membership.UserKey, cause error) error {
	if !m.options.SkipUnreadable {
		return fmt.Errorf("%w: user %q: %w", ErrSnapshot, key, cause)
	}
	m.report.add(Finding{Kind: Lost, Code: "unreadable", Message: "the snapshot could not be converted; the first node rebuilds the user from the retained log"}, key)
	return nil
}

func (m *migration) readSnapshots(ctx context.Context, p int) (users []*storedUser, err error) {
	prefix := strconv.Itoa(p) + "."
	filter := bucketSubject(subject.BucketSnapshots, prefix+"*")
	err = m.conn.Scan(ctx, bucketStream(subject.BucketSnapshots), bus.Range{Filters: []string{filter}}, func(msg *jetstream.RawStreamMsg) error {
		encoded := strings.TrimPrefix(msg.Subject, strings.TrimSuffix(filter, "*"))
		if msg.Header.Get(headerDeleted) != "" || encoded == "=scan" { // the marker of a node's scan
			return nil
		}
		key, err := subject.FromBucketKey(encoded)
		if err != nil {
			return m.unreadable(membership.UserKey(encoded), err)
		}
		u := &storedUser{name: prefix + encoded, hadParts: msg.Header.Get(snapshotparts.Header) != ""}
		u.key = membership.UserKey(key)
		u.idle = int64(m.installation.Idle)
		u.texts = m.texts
		data, err := m.wholeSnapshot(ctx, u.name, msg)
		if err != nil {
			return err
		}
		if u.envelope, u.old, err = decodeOld(data); err == nil {
			u.revision, err = m.revision(u.old.Revision)
		}
		if err != nil {
			return m.unreadable(u.key, err)
		}
		users = append(users, u)
		return nil
	})
	return users, err
}

// replayLog evaluates the retained events that the snapshots already include, to learn
// their places in the log. It decides nothing.
func (m *migration) replayLog(ctx context.Context, p int, users []*storedUser, ev *rules.Evaluator) error {
	byKey := map[membership.UserKey]*storedUser{}
	for _, u := range users {
		if s := &u.old.State; len(s.Counts)+len(s.Windows)+len(s.Aggregates) > 0 {
			byKey[u.key] = u
		}
	}
	if len(byKey) == 0 {
		return nil
	}
	var scratch session.Scratch
	head := m.revisions[len(m.revisions)-1].current
	return m.eachEvent(ctx, p, func(msg *partition.Message, at int64) {
		event, err := head.DecodeEvent(msg.Payload, msg.Encoding)
		if err != nil {
			return // a rejected event
		}
		u := byKey[event.Key]
		if u == nil || msg.Seq > u.old.Seq {
			return
		}
		if u.replay == nil {
			u.replay = session.New(u.key, u.revision.current, m.sessionConfig())
		}
		event.Timestamp = partition.Occurred(event.Timestamp, at, msg)
		// An event that is rejected here gets a stand-in.
		_, _ = u.replay.StepIn(&scratch, ev, rules.Input{Kind: rules.EventInput, At: at, Seq: msg.Seq, Partition: p, Event: event})
	})
}

// convert returns the user's session, encoded. The engine computes each condition's
// truth and deadline. Memberships stay as they were: the first node evaluates again, and
// publishes the differences that are reported here.
func (u *storedUser) convert(ev *rules.Evaluator, cfg session.Config) ([]byte, error) {
	if u.replay != nil {
		var err error
		if u.logged, err = remembered(u.replay); err != nil {
			return nil, err
		}
	}
	fields, err := u.encode()
	if err != nil {
		return nil, err
	}
	data, err := marshal(fields)
	if err != nil {
		return nil, err
	}
	s, err := session.Decode(u.key, data, u.revision.stored, cfg)
	if err != nil {
		return nil, err
	}
	out, err := s.Step(ev, rules.Input{Kind: rules.RulesInput, Rules: u.revision.current, Follows: true, At: u.old.At, Seq: u.old.Seq})
	if err != nil {
		return nil, err
	}
	for i := range out.Transitions {
		t := &out.Transitions[i]
		u.findings = append(u.findings, Finding{Kind: Changes, Code: t.Kind.String(), Audience: t.Audience, Message: t.Kind.String() + " with cause rule_changed, judged by the stored state"})
	}
	_, before, err := splitSession(data)
	if err != nil {
		return nil, err
	}
	head, state, err := splitSession(s.Encode(nil))
	if err != nil {
		return nil, err
	}
	state[membersField], state[livesField] = before[membersField], before[livesField]
	if data, err = marshal(append(head, state)); err != nil {
		return nil, err
	}
	_, err = session.Decode(u.key, data, u.revision.stored, cfg)
	return data, err
}

// splitSession returns the fields of an encoded session, and those of its last one, the state.
func splitSession(data []byte) (head []any, state []msgpack.RawMessage, err error) {
	var fields []msgpack.RawMessage
	if err := msgpack.Unmarshal(data, &fields); err != nil {
		return nil, nil, err
	}
	for _, f := range fields[:len(fields)-1] {
		head = append(head, f)
	}
	if err := msgpack.Unmarshal(fields[len(fields)-1], &state); err != nil || len(state) != stateFields {
		return nil, nil, errors.Join(errors.New("the engine's state format has changed"), err)
	}
	return head, state, nil
}

// remembered returns the events that count for each of a session's conditions.
func remembered(s *session.Session) (map[uint64][]occurrence, error) {
	_, state, err := splitSession(s.Encode(nil))
	if err != nil {
		return nil, err
	}
	var moments []moment
	var records []struct {
		ID             uint64
		Holds, Inexact bool
		Next           int64
		References     []int // twice the moment's index, plus one for the event of since
		Bits           []uint64
		Values         []any
	}
	if err := errors.Join(msgpack.Unmarshal(state[momentsField], &moments), msgpack.Unmarshal(state[recordsField], &records)); err != nil {
		return nil, err
	}
	for i := 1; i < len(moments); i++ {
		moments[i].At += moments[i-1].At
	}
	out := map[uint64][]occurrence{}
	for _, r := range records {
		for i, ref := range r.References {
			o := occurrence{moment: moments[ref/2]}
			if len(r.Bits) > 0 {
				o.bits = r.Bits[i]
			}
			if ref%2 == 0 {
				out[r.ID] = append(out[r.ID], o)
			}
		}
	}
	return out, nil
}
