package bus

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/internal/base/filelock"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

// NATS reads a file of megabytes to return one old snapshot, so a node keeps a copy of its partitions'
// snapshots on its own disk (rule 26). This file has the directory and its upkeep, local_access.go the
// reads and writes of a partition's owner, and local_follow.go how a copy catches up with its stream.
//
// A copy is never repaired. Whenever it may be wrong, its file is deleted and filled again, and NATS answers
// meanwhile. That is too slow for every erasure, so an open file's records of the erased users are overwritten instead.

// LocalCopyDir is the default directory of the local copy, below an embedded server's data directory.
const LocalCopyDir = "local-copy"

// LocalCopy configures a node's local copy of the snapshots.
type LocalCopy struct {
	// Dir is created if necessary. Only one process can use it.
	Dir string
	// Wanted returns the partitions to copy: those that the node owns or may soon own.
	Wanted func() []int
}

const (
	// copyName is a file's name, from its partition and the revision of the erasure list that it obeys.
	copyName   = "%d-%d" + copySuffix
	copySuffix = ".snapshots"
	// copyCheckEvery is how often a node looks for erasures and for new records.
	copyCheckEvery = time.Second
	// copyKept is how long a copy stays when it is no longer wanted, so that it survives a rolling restart.
	copyKept = 5 * time.Minute
	// copyRetryAfter is the pause after a failure of the disk.
	copyRetryAfter = 10 * time.Minute
)

var errCopyInUse = errors.New("another process uses the directory")

// localCopy is the copy of all partitions. A nil one holds nothing.
type localCopy struct {
	bus *Bus
	LocalCopy
	partitions []*localPartition
	shards     []*localShard
	following  chan struct{} // semaphore of the shards that catch up
	checked    uint64        // the installation bucket's last sequence at the last check for erasures
}

// localPartition is the copy of one partition. Its shard's mutex guards it.
type localPartition struct {
	p       int
	shard   *localShard
	listing sync.Mutex // held while the erasure list is applied, and during a compaction

	path     string // of the file; empty if there is none
	erasures uint64 // the revision of the erasure list that the file obeys
	wantedAt time.Time

	file    *recordfile.File       // nil unless it is open
	list    *partition.ErasureList // at least as new as erasures; set with file
	secrets [][]byte               // of the list, when the file was opened; the first is the file's
	edited  uint64                 // see [partition.ErasuresRead]; at that time too

	scans   int                         // counts the owner's scans
	current bool                        // the file has caught up since the last scan began
	serving bool                        // it has since the owner's first scan began, so it may serve reads
	bypass  map[membership.UserKey]bool // keys whose record in the stream may differ from the file's
}

// KeepLocalCopy makes the bus keep a copy of the snapshots on disk until it closes, and serve reads and scans
// from it. Call it at most once, before any partition runs. When it returns, the directory holds no user who
// has been erased. After an error the bus works without a copy.
func (b *Bus) KeepLocalCopy(ctx context.Context, cfg LocalCopy) error {
	lock, err := lockCopy(cfg.Dir)
	if errors.Is(err, errCopyInUse) {
		return err
	}
	c := newLocalCopy(b, cfg)
	if err == nil {
		err = c.adoptFiles()
	}
	if err == nil {
		err = b.retry(ctx, b.cfg.Patience, "look for erasures", func() error { return c.discardErased(ctx) })
	}
	if err != nil {
		if lock != nil {
			_ = lock.Close()
		}
		if ctx.Err() == nil {
			err = errors.Join(err, RemoveLocalCopy(cfg.Dir))
		}
		return err
	}
	b.local = c
	b.ownCopy.Store(c)
	b.tasks.Go(func() {
		defer func() { _ = lock.Close() }()
		var jobs sync.WaitGroup
		jobs.Go(c.keepErased)
		c.keepFollowing()
		jobs.Wait()
		for _, s := range c.shards {
			s.close()
		}
	})
	return nil
}

func newLocalCopy(b *Bus, cfg LocalCopy) *localCopy {
	c := &localCopy{bus: b, LocalCopy: cfg, following: make(chan struct{}, runtime.GOMAXPROCS(0))}
	layout := b.inst.Snapshots()
	for shard, stream := range layout.Streams() {
		c.shards = append(c.shards, &localShard{localCopy: c, stream: stream, marker: copyMarker(layout, shard), reconnects: b.nc.Stats().Reconnects})
	}
	for p := range b.inst.Partitions {
		pc := &localPartition{p: p, shard: c.shards[layout.Shard(p)], bypass: make(map[membership.UserKey]bool)}
		c.partitions, pc.shard.members = append(c.partitions, pc), append(pc.shard.members, pc)
	}
	return c
}

func lockCopy(dir string) (*filelock.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return filelock.Open(filepath.Join(dir, "lock"), errCopyInUse)
}

// copyFiles lists the files of a local copy. The directory may have others.
func copyFiles(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if _, _, ok := parseCopyName(e.Name()); ok {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// parseCopyName also accepts a further suffix, which a compaction's output has.
func parseCopyName(name string) (p int, erasures uint64, ok bool) {
	_, err := fmt.Sscanf(name, copyName, &p, &erasures)
	return p, erasures, err == nil && p >= 0
}

// RemoveLocalCopy deletes the snapshots in a directory that no running node uses.
func RemoveLocalCopy(dir string) error {
	names, err := copyFiles(dir)
	for _, name := range names {
		err = errors.Join(err, recordfile.Remove(filepath.Join(dir, name)))
	}
	return err
}

// adoptFiles assigns the directory's files to their partitions, and deletes those that belong to none.
func (c *localCopy) adoptFiles() error {
	names, err := copyFiles(c.Dir)
	for _, name := range names {
		path := filepath.Join(c.Dir, name)
		p, erasures, _ := parseCopyName(name)
		if p >= len(c.partitions) || c.partitions[p].path != "" || !strings.HasSuffix(name, copySuffix) {
			err = errors.Join(err, recordfile.Remove(path))
			continue
		}
		pc := c.partitions[p]
		pc.path = path
		pc.erasures = erasures
		pc.wantedAt = time.Now()
	}
	return err
}

// keepErased runs discardErased until the bus stops. It never waits for a copy that is catching up.
func (c *localCopy) keepErased() {
	for ctx := c.bus.ctx; retry.Sleep(ctx, copyCheckEvery) == nil; {
		if err := c.discardErased(ctx); err != nil && ctx.Err() == nil {
			c.bus.logRetry(1, err, "remove erased users from the local copy")
		}
	}
}

// discardErased removes newly erased users from all files.
func (c *localCopy) discardErased(ctx context.Context) error {
	state, err := c.bus.client.StreamState(ctx, erasuresStream())
	if err != nil || state.Last == c.checked {
		return err
	}
	var checks errgroup.Group // a starting node's partitions wait for them
	for _, pc := range c.partitions {
		pc.shard.mu.Lock()
		if pc.path != "" { // a new file reads the list after it has its path
			checks.Go(func() error { return pc.checkErasures(ctx) })
		}
		pc.shard.mu.Unlock()
	}
	if err := checks.Wait(); err != nil {
		return err
	}
	c.checked = state.Last
	return nil
}

// checkErasures notes the revision of the partition's erasure list. A file of another is scrubbed or deleted.
func (pc *localPartition) checkErasures(ctx context.Context) error {
	pc.listing.Lock()
	defer pc.listing.Unlock()
	last, err := pc.shard.bus.client.Get(ctx, erasuresStream(), jsclient.Query{Last: erasuresSubject(pc.p, ">")})
	if err != nil {
		return err
	}
	var revision uint64
	if last != nil {
		revision = last.Seq
	}
	if revision == pc.erasures || pc.scrub(ctx, revision) {
		return nil
	}
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	if err := pc.remove(); err != nil {
		return err
	}
	pc.erasures = revision
	return nil
}

// scrub makes the open file obey a later revision of the erasure list, and reports whether that succeeded. The file
// serves reads meanwhile. Its index has the same keyed hashes as the list, so a node needs neither the erased keys nor
// a search. The file gets its new name last: after a crash before that, it is deleted like any other that is out of date.
func (pc *localPartition) scrub(ctx context.Context, revision uint64) bool {
	s := pc.shard
	s.mu.Lock()
	file := pc.file
	secrets := pc.secrets
	edited := pc.edited
	s.mu.Unlock()
	if file == nil || revision < pc.erasures {
		return false
	}
	in, err := s.bus.readErasures(ctx, pc.p)
	imported := in.Edited != edited || !slices.EqualFunc(in.Secrets, secrets, bytes.Equal) // the hashes may be another secret's
	if err != nil || imported {
		return false
	}
	list := partition.NewErasureList(in.Secrets, in.Tombstones)
	forSaves := partition.NewErasureList(in.Secrets, in.Tombstones) // a list is not safe for concurrent use
	s.mu.Lock()
	pc.list = forSaves
	s.mu.Unlock()

	withheld, ok := eraseListed(file, list)
	s.mu.Lock() // waits for a concurrent put, which may have kept a key
	ok = ok && !slices.ContainsFunc(withheld, file.Has)
	s.mu.Unlock()
	if !ok || file.Sync() != nil {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	path := filepath.Join(s.Dir, fmt.Sprintf(copyName, pc.p, revision))
	if file.Rename(path) != nil {
		return false
	}
	pc.path, pc.erasures = path, revision
	return true
}

// eraseListed overwrites the snapshots that a list withholds, and returns the keys that have none left. It fails if
// the list is damaged.
func eraseListed(file *recordfile.File, list *partition.ErasureList) (withheld []string, ok bool) {
	for _, t := range list.Latest() {
		hash, err := hex.DecodeString(t.Hash)
		if err != nil || len(t.Hash) != hashDigits {
			return nil, false
		}
		if key, gone := file.Erase(hash, func(r recordfile.Record) bool { return withholds(list, r) }); gone {
			withheld = append(withheld, key)
		}
	}
	return withheld, true
}

// withholds reports whether a snapshot must stay off the disk: its key was erased, and it is not from after
// the user's return.
func withholds(list *partition.ErasureList, r recordfile.Record) bool {
	key := membership.UserKey(r.Key)
	t, erased := list.Find(key, math.MaxUint64)
	if !erased {
		return false
	}
	h, err := partition.DecodeSnapshotHead(r.Data)
	_, covered := list.Covers(key, r.Data)
	return err != nil || covered || !t.Open || h.Applied.Seq < t.Seq
}

// closeFile leaves the file on disk. Opening it again returns to its last commit.
func (pc *localPartition) closeFile() {
	if pc.file != nil {
		pc.file.Close()
	}
	pc.file, pc.list = nil, nil
	pc.current, pc.serving = false, false
}

func (pc *localPartition) remove() error {
	pc.closeFile()
	if pc.path == "" {
		return nil
	}
	if err := recordfile.Remove(pc.path); err != nil {
		pc.shard.pausedUntil = time.Now().Add(copyRetryAfter)
		return err
	}
	pc.path = ""
	return nil
}

// discard is remove for a caller that cannot retry.
func (pc *localPartition) discard() {
	if err := pc.remove(); err != nil && pc.shard.bus.logThrottle.allow("discard", time.Now()) {
		pc.shard.bus.log.Error("could not delete a file of the local copy, which may hold erased users: delete it", "err", err)
	}
}

// noteWanted renews the wanted partitions, and deletes the files of those that have long been unwanted.
// It closes a file that was deleted, which frees its space and has it filled again.
func (c *localCopy) noteWanted() {
	now := time.Now()
	for _, p := range c.Wanted() {
		pc := c.partitions[p]
		pc.shard.mu.Lock()
		pc.wantedAt = now
		pc.shard.mu.Unlock()
	}
	for _, pc := range c.partitions {
		pc.shard.mu.Lock()
		if !pc.wanted() || (pc.file != nil && pc.file.Deleted()) {
			pc.discard()
		}
		pc.shard.mu.Unlock()
	}
}

func (pc *localPartition) wanted() bool { return time.Since(pc.wantedAt) < copyKept }

// FillLocalCopy lets the wanted partitions of the local copy catch up without the usual rests, until ctx ends.
func (b *Bus) FillLocalCopy(ctx context.Context) {
	if b.local == nil {
		return
	}
	for _, p := range b.local.Wanted() { // one at a time, because the other nodes are serving
		b.local.caughtUp(ctx, p)
	}
}

// followRest is the pause after catching up in the background, as a multiple of its duration.
const followRest = 2

// keepFollowing lets the shards catch up, one at a time, until the bus stops. A takeover then has little left
// to read.
func (c *localCopy) keepFollowing() {
	for ctx := jsclient.InBackground(c.bus.ctx); retry.Sleep(ctx, copyCheckEvery) == nil; {
		c.noteWanted()
		for _, s := range c.shards {
			begun := time.Now()
			if !s.due(ctx) {
				continue
			}
			if err := s.catchUp(ctx, nil); err != nil && ctx.Err() == nil {
				c.bus.log.Debug("the local copy did not catch up", "stream", s.stream, "err", err)
			}
			if retry.Sleep(ctx, min(followRest*time.Since(begun), copyCheckEvery)) != nil {
				return
			}
		}
	}
}
