package backlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// site is a server with the stream of transitions, and no node.
type site struct {
	*testing.T
	ctx    context.Context
	js     jetstream.JetStream
	stream jetstream.Stream
	last   map[string]uint64 // by subject
}

func newSite(t *testing.T) *site {
	t.Helper()
	nc, err := nats.Connect(testserver.Start(t, embedded.Config{}).ClientURL())
	testutil.Must(t, err)
	t.Cleanup(nc.Close)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	t.Cleanup(cancel)
	s := &site{T: t, ctx: ctx, js: newStore(nc).js, last: map[string]uint64{}}
	subjects := []string{subject.TransitionsAll, subject.ShadowAll}
	s.stream, err = s.js.CreateStream(ctx, jetstream.StreamConfig{Name: subject.StreamTransitions, Subjects: subjects})
	testutil.Must(t, err)
	return s
}

func (s *site) store(record, data string) uint64 {
	s.Helper()
	ack, err := s.js.Publish(s.ctx, record, []byte(data), jetstream.WithExpectLastSequencePerSubject(s.last[record]))
	testutil.Must(s, err)
	s.last[record] = ack.Sequence
	return ack.Sequence
}

func (s *site) enter(key string) uint64 { return s.store("transitions.vip."+key, entryPrefix+"}") }
func (s *site) exit(key string) uint64  { return s.store("transitions.vip."+key, exitPrefix+"}") }

func (s *site) enterMany(count int) (seqs []uint64) {
	for i := range count {
		seqs = append(seqs, s.enter(fmt.Sprint("user-", i)))
	}
	return seqs
}

// fill stores that many files of a shadow audience.
func (s *site) fill(files int) {
	for range files * 8 {
		s.store("shadow.other.zed", strings.Repeat("x", fileBytes/8))
	}
}

func (s *site) open(filter string) *Reader {
	s.Helper()
	r, err := Open(s.ctx, s.js.Conn(), filter)
	testutil.Must(s, err)
	s.Cleanup(r.Close)
	return r
}

func collect(seqs *[]uint64) func(*Message) error {
	return func(m *Message) error {
		*seqs = append(*seqs, m.Seq)
		return nil
	}
}

func (s *site) wantLoad(r *Reader, want ...uint64) {
	s.Helper()
	var got []uint64
	testutil.Must(s, r.Load(s.ctx, KeepAll, collect(&got)))
	if !slices.Equal(got, want) {
		s.Fatalf("loaded %v, want %v", got, want)
	}
}

func (s *site) wantFollow(r *Reader, want ...uint64) {
	s.Helper()
	var got []uint64
	enough := errors.New("enough")
	err := r.Follow(s.ctx, func(m *Message) error {
		got = append(got, m.Seq)
		if len(got) == len(want) {
			return enough
		}
		return nil
	})
	if !slices.Equal(got, want) {
		s.Fatalf("followed %v until %v, want %v", got, err, want)
	}
}

func TestChangesDuringALoadFollowIt(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		files, others int
		oneByOne      bool
	}{
		"a short stream": {},
		"few records":    {files: 3, others: 100, oneByOne: true},
		"many records":   {files: 3, others: 2 * PullMax},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			members := append(s.enterMany(tt.others), s.enter("leaving"))
			s.enter("former")
			s.enter("returned")
			s.fill(tt.files)
			s.exit("former")
			s.exit("returned")
			members = append(members, s.enter("returned"))

			r := s.open(vip)
			changes := []uint64{s.exit("leaving"), s.enter("new"), s.exit("returned"), s.enter("returned"), s.enter("former")}
			first := r.consumer
			s.wantLoad(r, members...)
			if got := first.delivered == 0; got != tt.oneByOne {
				t.Errorf("read one by one: got %t, want %t", got, tt.oneByOne)
			}
			s.wantFollow(r, changes...)
		})
	}
}

func TestManyScatteredRecordsAreReadInOrder(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	members := s.enterMany(2 * PullMax)
	r := s.open(vip)
	r.layout.perFile = 10
	first := r.consumer
	s.wantLoad(r, members...)
	if got := int(first.delivered); got != len(members) {
		t.Errorf("the consumer delivered %d messages, want %d", got, len(members))
	}
}

func TestLoadEndsWhenLastPendingEntryIsErased(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	ann, ben := s.enter("ann"), s.enter("ben")
	r := s.open(vip)
	testutil.Must(t, s.stream.DeleteMsg(s.ctx, ben))
	s.wantLoad(r, ann)
}

func TestRecordDeletedBetweenItsEntryAndExitIsNoMember(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	entry := s.enter("former")
	members := s.enterMany(PullMax)
	exit := s.exit("former")
	r := s.open(vip)
	testutil.Must(t, r.consumer.pull())
	testutil.Eventually(t, func() error {
		if len(r.consumer.inbox) < PullMax {
			return errors.New("the pull is incomplete")
		}
		return nil
	})
	testutil.Must(t, s.stream.DeleteMsg(s.ctx, entry))
	testutil.Must(t, s.stream.DeleteMsg(s.ctx, exit))
	s.wantLoad(r, members...)
}

func TestSecondScanContinuesAfterFaults(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.enter("former")
	members := s.enterMany(4 * PullMax)
	s.exit("former")
	r := s.open(vip)
	change := s.exit("user-0")
	set := newEntrySet(KeepFew)
	set.keptBytes = keptBytesMax
	var got []uint64
	testutil.Must(t, r.readHistory(s.ctx, set, nil))
	testutil.Must(t, r.deliver(s.ctx, set, func(m *Message) error {
		got = append(got, m.Seq)
		switch len(got) {
		case 10:
			<-r.consumer.inbox // a lost message
		case 100:
			return s.stream.DeleteConsumer(s.ctx, r.consumer.name)
		case 2 * PullMax:
			return s.js.Conn().ForceReconnect()
		}
		return nil
	}))
	if !slices.Equal(got, members) || set.kept != nil {
		t.Fatalf("loaded %v and kept %d, want %v and none", got, len(set.kept), members)
	}
	s.wantFollow(r, change)
}

func TestReaderWithoutServerFilterSkipsShadows(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.store("shadow.vip.ben", entryPrefix+"}")
	ann := s.enter("ann")
	r := s.open(subject.TransitionsAll)
	r.serverFilter = ""
	r.seek(0)
	testutil.Must(t, r.connect(s.ctx))
	s.wantLoad(r, ann)
}

func TestQuietAudienceKeepsItsPositionNearTheEnd(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	r := s.open(vip)
	s.wantLoad(r)
	for other := s.store("transitions.other.ann", "{}"); r.position < other; {
		_, err := r.step(s.ctx)
		testutil.Must(t, err)
	}

	// The server loses that message, and reuses its sequence.
	testutil.Must(t, s.js.DeleteStream(s.ctx, subject.StreamTransitions))
	_, err := s.js.CreateStream(s.ctx, s.stream.CachedInfo().Config)
	testutil.Must(t, err)
	ben := s.enter("ben")
	r.Close()
	testutil.Must(t, r.connect(s.ctx))
	s.wantFollow(r, ben)
}

func TestHeartbeatRevealsALostMessage(t *testing.T) {
	t.Parallel()
	c := &consumer{delivered: 6}
	_, err := c.status(nats.Header{"Status": {"100"}, "Nats-Last-Consumer": {"7"}, "Nats-Last-Stream": {"90"}})
	if !errors.Is(err, errConsumerLost) {
		t.Errorf("got %v, want %v", err, errConsumerLost)
	}
}
