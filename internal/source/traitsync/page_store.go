package traitsync

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/rules/membership"
)

var errSuperseded = errors.New("another run has changed the sync's state; the next run continues")

// head is the part of a stored sync's state that applies to all users.
type head struct {
	// Run identifies the run that may write. It fences one that has lost its lease.
	Run string `json:"run"`
	// Dated is the timestamp of the latest batch of updates. It grows with each batch, so an
	// update that a paused node sends late cannot replace a newer one.
	Dated time.Time `json:"dated"`
	Shape shape     `json:"shape"`
	// Version and LastFull are the document and the start of the last full run that finished.
	Version  uint64    `json:"version,omitempty"`
	LastFull time.Time `json:"lastFull,omitzero"`
	// Selection identifies the settings that choose the rows; empty in a state of an earlier release.
	Selection string `json:"selection,omitempty"`
	// Watermark is the highest cursor value that has been sent; empty asks for a full run.
	Watermark string `json:"watermark,omitempty"`
}

// pageStore is a run's access to a state in JetStream.
type pageStore struct {
	conn     *bus.Conn
	state    *bus.SyncState
	blocked  *bus.BlockedKeys
	head     head
	revision uint64 // of head
}

// takePageStore opens a state, and fences earlier runs.
func takePageStore(ctx context.Context, conn *bus.Conn, id string) (*pageStore, error) {
	s := &pageStore{conn: conn, state: conn.SyncState(id), blocked: conn.BlockedKeys()}
	for {
		var err error
		if s.head, s.revision, err = s.readHead(ctx); err != nil {
			return nil, err
		}
		s.head.Run = rand.Text()
		if err := s.saveHead(ctx); !errors.Is(err, errSuperseded) {
			return s, err
		}
	}
}

func (s *pageStore) readHead(ctx context.Context) (h head, revision uint64, err error) {
	r, err := s.state.Head(ctx)
	if err == nil && r.Revision != 0 {
		err = json.Unmarshal(r.Data, &h)
	}
	if err != nil {
		return h, 0, fmt.Errorf("read the sync's state: %w", err)
	}
	return h, r.Revision, nil
}

// fence returns errSuperseded if another run has taken the state.
func (s *pageStore) fence(ctx context.Context) error {
	stored, revision, err := s.readHead(ctx)
	if err != nil || stored.Run != s.head.Run {
		return cmp.Or(err, errSuperseded)
	}
	s.revision = revision
	return nil
}

// saveHead stores the head with a new date.
func (s *pageStore) saveHead(ctx context.Context) error {
	now := s.conn.Now().UTC()
	s.head.Dated = s.head.Dated.Add(time.Millisecond)
	if now.After(s.head.Dated) {
		s.head.Dated = now
	}
	data, err := json.Marshal(&s.head)
	for err == nil {
		var revision uint64
		if revision, err = s.state.SwapHead(ctx, data, s.revision); err == nil {
			s.revision = revision
			return nil
		}
		if errors.Is(err, bus.ErrRecordChanged) {
			err = s.fence(ctx)
		}
	}
	return err
}

// pageEdit holds the entries that a page is to get; nil deletes one.
type pageEdit struct {
	page    *bus.SyncPage
	entries map[string][]byte
	before  map[string][]byte
}

// write stores an entry for each change, or deletes it if the user is erased.
func (s *pageStore) write(ctx context.Context, pages map[uint16]*bus.SyncPage, changes []change, as func(*change) ledgerEntry) error {
	edits := make(map[uint16]*pageEdit)
	for i := range changes {
		key := changes[i].key
		n := bus.SyncPageOf([]byte(key))
		if edits[n] == nil {
			edits[n] = &pageEdit{pages[n], make(map[string][]byte), make(map[string][]byte)}
		}
		edits[n].entries[key], edits[n].before[key] = encodePageEntry(as(&changes[i])), pages[n].Entries[key]
	}
	for left := slices.Collect(maps.Values(edits)); ; {
		left = slices.DeleteFunc(left, func(e *pageEdit) bool { return !s.apply(e) })
		stored := make([]bool, len(left))
		err := parallel.Each(len(left), pagesAtOnce, func(i int) error {
			err := s.state.SwapPage(ctx, left[i].page)
			stored[i] = err == nil
			if errors.Is(err, bus.ErrRecordChanged) {
				*left[i].page, err = s.state.Page(ctx, left[i].page.Number)
			}
			return err
		})
		if err != nil || !slices.Contains(stored, false) {
			return err
		}
		if left, err = s.retryable(ctx, left, stored); err != nil {
			return err
		}
	}
}

// apply edits a page in memory, and reports whether that has changed it.
func (s *pageStore) apply(e *pageEdit) (changed bool) {
	for key, entry := range e.entries {
		if s.blocked.Has(membership.UserKey(key)) {
			entry = nil
		}
		changed = changed || !bytes.Equal(e.page.Entries[key], entry)
		e.page.Entries[key] = entry
		if entry == nil {
			delete(e.page.Entries, key)
		}
	}
	return changed
}

// retryable returns the edits whose pages were changed meanwhile, and have been read again. An
// erasure may have done that; another run's entry would invalidate this run's comparison.
func (s *pageStore) retryable(ctx context.Context, edits []*pageEdit, stored []bool) (left []*pageEdit, err error) {
	if err := errors.Join(s.fence(ctx), s.blocked.Refresh(ctx)); err != nil {
		return nil, err
	}
	for i, e := range edits {
		if stored[i] {
			continue
		}
		for key, entry := range e.entries {
			now := e.page.Entries[key]
			if !bytes.Equal(now, e.before[key]) && !bytes.Equal(now, entry) && !s.blocked.Has(membership.UserKey(key)) {
				return nil, errSuperseded
			}
		}
		left = append(left, e)
	}
	return left, nil
}

const hashBytes = 8

// encodePageEntry returns a page's entry, or nil for a user whose traits were unset.
func encodePageEntry(s ledgerEntry) []byte {
	if s.hash == hashUnset {
		return nil
	}
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, hashBytes+len(s.cells)), uint64(s.hash)), s.cells...)
}

func decodePageEntry(entry []byte) (ledgerEntry, error) {
	if len(entry) <= hashBytes {
		return ledgerEntry{}, fmt.Errorf("the sync's state has %w", extsort.ErrRecord)
	}
	return ledgerEntry{hash(binary.BigEndian.Uint64(entry)), entry[hashBytes:]}, nil
}
