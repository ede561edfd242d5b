package bus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// The state of stored syncs is in a stream of its own:
//
//	usher.syncstate.heads.<id>   what applies to the whole sync; stored first and purged last
//	usher.syncstate.<id>.<page>  an entry for each user whose key hashes to that page
//
// A backup copies that stream before the logs, so a restored state never claims an update
// that the restored logs lack, and an erasure removes its old copies from the disk.
const (
	syncPrefix     = subject.SyncStatePrefix
	syncHeads      = syncPrefix + "heads."
	syncPageFormat = 1
)

var errSyncPage = errors.New("a page of the sync's state is damaged: delete the sync and apply it again")

// SyncState is the state that a stored sync keeps between runs. Operators may read it, and only nodes may
// write it.
type SyncState struct {
	conn *Conn
	id   string
}

// SyncPage holds the entries of the users with one [SyncPageOf].
type SyncPage struct {
	Number   uint16
	Revision uint64            // 0 if the page is not stored
	Entries  map[string][]byte // by user key
}

// SyncPageOf returns the page of a user's entry. With 65,536 pages, ten million users need
// neither as many subjects nor large rewrites for one change.
func SyncPageOf(key []byte) uint16 { return uint16(xxhash.Sum64(key) >> 48) }

// SyncState returns the state with an id, which is a single token of a bucket key.
func (c *Conn) SyncState(id string) *SyncState { return &SyncState{c, id} }

// SyncStates returns the ids of the stored states.
func (c *Conn) SyncStates(ctx context.Context) ([]string, error) {
	return c.syncKeysBelow(ctx, syncHeads)
}

// syncKeysBelow returns the last token of each key with a prefix.
func (c *Conn) syncKeysBelow(ctx context.Context, prefix string) ([]string, error) {
	subjects, err := c.listSubjects(ctx, subject.StreamSyncState, prefix+"*")
	if jsclient.IsCode(err, jsclient.CodeNoStream) { // an unsharded installation has none
		return nil, nil
	}
	var tokens []string
	for _, subj := range subjects {
		tokens = append(tokens, strings.TrimPrefix(subj, prefix))
	}
	return tokens, err
}

func (s *SyncState) pageKey(n uint16) string { return syncPrefix + s.id + "." + strconv.Itoa(int(n)) }

func (s *SyncState) get(ctx context.Context, key string) (Record, error) {
	return retried(ctx, s.conn, "read the state of a sync", func() (Record, error) { return s.getOnce(ctx, key) })
}

// getOnce reads directly where no replica can be behind, which costs far less.
func (s *SyncState) getOnce(ctx context.Context, subj string) (Record, error) {
	c, stream := s.conn, subject.StreamSyncState
	if c.clustered.Load() {
		m, err := c.client.Parts.Get(ctx, stream, jsclient.Query{Last: subj})
		if m == nil {
			return Record{}, err
		}
		return Record{Data: m.Data, Revision: m.Seq}, err
	}
	m, err := jsclient.Await(ctx, func(done func(*nats.Msg, error)) { c.client.Parts.GetDirectAsync(stream, subj, done) })
	if m == nil {
		return Record{}, err
	}
	revision, err := strconv.ParseUint(m.Header.Get("Nats-Sequence"), 10, 64)
	return Record{Data: m.Data, Revision: revision}, err
}

func (s *SyncState) swap(ctx context.Context, key string, data []byte, revision uint64) (uint64, error) {
	if limit := int(s.conn.nc.MaxPayload()) - snapshotHeadersMax; len(data) > limit {
		return 0, fmt.Errorf("a record of the sync's state has %d bytes, at most %d: sync fewer rows or columns", len(data), limit)
	}
	reply, err := retried(ctx, s.conn, "store the state of a sync", func() (jsclient.Ack, error) {
		return s.conn.client.Parts.Store(ctx, jsclient.Expecting(key, data, revision))
	})
	if err == nil && reply.Refused() {
		err = ErrRecordChanged
	}
	return reply.Seq, err
}

// Head returns the record that applies to the whole sync, without its time.
func (s *SyncState) Head(ctx context.Context) (Record, error) { return s.get(ctx, syncHeads+s.id) }

// SwapHead stores the head like [SyncState.SwapPage], and returns its new revision.
func (s *SyncState) SwapHead(ctx context.Context, data []byte, revision uint64) (uint64, error) {
	return s.swap(ctx, syncHeads+s.id, data, revision)
}

// Pages returns the numbers of the stored pages.
func (s *SyncState) Pages(ctx context.Context) ([]uint16, error) {
	tokens, err := s.conn.syncKeysBelow(ctx, syncPrefix+s.id+".")
	var numbers []uint16
	for _, token := range tokens {
		if n, invalid := strconv.ParseUint(token, 10, 16); invalid == nil {
			numbers = append(numbers, uint16(n))
		}
	}
	return numbers, err
}

// Page reads a page. One that is not stored has no entries.
func (s *SyncState) Page(ctx context.Context, n uint16) (SyncPage, error) {
	r, err := s.get(ctx, s.pageKey(n))
	if err != nil {
		return SyncPage{}, err
	}
	entries, err := decodeSyncPage(r.Data)
	return SyncPage{n, r.Revision, entries}, err
}

// SwapPage stores a page if it still has its revision, and updates that. The error wraps
// [ErrRecordChanged] if it has another, which an erasure or a lost acknowledgement causes too.
func (s *SyncState) SwapPage(ctx context.Context, p *SyncPage) error {
	size := 0
	for key, value := range p.Entries {
		size += len(key) + len(value) + 2*binary.MaxVarintLen16
	}
	data := make([]byte, 0, size)
	for key, value := range p.Entries {
		data = append(binary.AppendUvarint(data, uint64(len(key))), key...)
		data = append(binary.AppendUvarint(data, uint64(len(value))), value...)
	}
	// The server loads a whole file to read one page, so a smaller state is read faster.
	data = append([]byte{syncPageFormat}, s2.Encode(nil, data)...)
	revision, err := s.swap(ctx, s.pageKey(p.Number), data, p.Revision)
	if err == nil {
		p.Revision = revision
	}
	return err
}

func decodeSyncPage(data []byte) (map[string][]byte, error) {
	if len(data) == 0 {
		return make(map[string][]byte), nil
	}
	if data[0] != syncPageFormat {
		return nil, errSyncPage
	}
	data, err := s2.Decode(nil, data[1:])
	if err != nil {
		return nil, errSyncPage
	}
	entries := make(map[string][]byte, len(data)/48)
	for len(data) > 0 {
		var fields [2][]byte
		for i := range fields {
			size, n := binary.Uvarint(data)
			if n <= 0 || size > uint64(len(data[n:])) {
				return nil, errSyncPage
			}
			fields[i], data = data[n:][:size:size], data[n:][size:]
		}
		entries[string(fields[0])] = fields[1]
	}
	return entries, nil
}

// Purge deletes the state.
func (s *SyncState) Purge(ctx context.Context) error {
	for _, key := range []string{syncPrefix + s.id + ".*", syncHeads + s.id} {
		if _, err := s.conn.client.Purge(ctx, subject.StreamSyncState, key, 0); err != nil {
			return fmt.Errorf("delete the state of a sync: %w", err)
		}
	}
	return nil
}

// eraseSynced removes the entries of a batch of users from every sync's state. Their
// tombstones are stored by now, so a run that adds one later finds them: see [BlockedKeys].
func (b *Bus) eraseSynced(ctx context.Context, batch []*pendingErasure) error {
	ids, err := b.SyncStates(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		for _, e := range batch {
			if err := b.SyncState(id).erase(ctx, e); err != nil {
				return fmt.Errorf("erase from the state of a sync: %w", err)
			}
		}
	}
	return nil
}

func (s *SyncState) erase(ctx context.Context, e *pendingErasure) error {
	for {
		n := SyncPageOf([]byte(e.Key))
		page, err := s.Page(ctx, n)
		if errors.Is(err, errSyncPage) { // it may hold the key, and is of no use
			_, err = s.conn.client.Purge(ctx, subject.StreamSyncState, s.pageKey(n), 0)
		}
		if _, found := page.Entries[string(e.Key)]; err != nil || !found {
			return err
		}
		e.found = true
		delete(page.Entries, string(e.Key))
		if err := s.SwapPage(ctx, &page); !errors.Is(err, ErrRecordChanged) {
			return err
		}
	}
}

// syncedKeys returns the keys in a record of a sync's state.
func syncedKeys(data []byte) (keys []membership.UserKey) {
	entries, _ := decodeSyncPage(data) // a head has none
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		keys = append(keys, membership.UserKey(key))
	}
	return keys
}
