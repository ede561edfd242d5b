package backup_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// wantDiscarded interrupts a replacement at its report, which must leave everything unchanged. It ignores the times.
func (s *site) wantDiscarded(t *testing.T, f *backup.File, want backup.Discarded) backup.Discarded {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var got backup.Discarded
	err := f.ReplaceWith(ctx, s.conn, backup.ReplaceOptions{SavePath: s.save, Discarding: func(d backup.Discarded, err error) {
		testutil.Must(t, err)
		got = d
		interrupt()
	}})
	wantErrors(t, err, backup.ErrUnchanged, context.Canceled)
	want.First, want.Last = got.First, got.Last
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	return got
}

func TestReplaceFirstSaysWhatItDiscards(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy)
	empty := s.backup()
	testutil.Must(t, s.publish("kept"))
	f := s.backup()
	log, err := s.js.Stream(t.Context(), subject.LogStream(0))
	testutil.Must(t, err)
	store := func(kind subject.Kind) time.Time {
		ack, err := s.js.Publish(t.Context(), subject.Log(0, kind), []byte("{}"))
		testutil.Must(t, err)
		m, err := log.GetMsg(t.Context(), ack.Sequence)
		testutil.Must(t, err)
		return m.Time
	}

	t.Run("ticks do not count", func(t *testing.T) {
		store(subject.KindTick)
		s.wantDiscarded(t, f, backup.Discarded{})
	})
	t.Run("events and trait updates do", func(t *testing.T) {
		first := store(subject.KindEvents)
		store(subject.KindEvents)
		last := store(subject.KindTraits)
		got := s.wantDiscarded(t, f, backup.Discarded{Events: 2, TraitUpdates: 1})
		if !got.First.Equal(first) || !got.Last.Equal(last) {
			t.Errorf("got %v to %v, want %v to %v", got.First, got.Last, first, last)
		}
	})
	t.Run("a purged log gives a lower bound", func(t *testing.T) {
		testutil.Must(t, log.Purge(t.Context(), jetstream.WithPurgeKeep(2)))
		s.wantDiscarded(t, f, backup.Discarded{Events: 1, TraitUpdates: 1, Purged: true})
	})
	t.Run("an earlier restore has the sequences used again", func(t *testing.T) {
		testutil.Must(t, empty.Replace(t.Context(), s.conn, nil))
		s.wantDiscarded(t, f, backup.Discarded{})
		store(subject.KindEvents)
		s.wantDiscarded(t, f, backup.Discarded{Events: 1})
	})
}
