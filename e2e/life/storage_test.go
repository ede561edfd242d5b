//go:build life

package life

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

const (
	layout = subject.SnapshotLayout(8) // the default

	// The ages that nothing of its kind may reach. Each has two days of slack, for the daily purge and a day's window.
	anonymousDays = 30 + 2
	shardAgeMax   = (15 + 2) * dayLength
	logAgeMax     = bus.KeepDefault + 2*dayLength

	// crashes is the number of restarts of which the median is reported.
	crashes = 3
)

func (p *process) stream(name string) jetstream.Stream {
	stream, err := p.js.Stream(p.b.Context(), name)
	p.must(err)
	return stream
}

func (p *process) partitionOf(key string) int {
	token, err := subject.Encode(key)
	p.must(err)
	return subject.Partition(token, partitions)
}

// snapshotSeq returns the sequence of a user's snapshot, or 0 if there is none.
func (p *process) snapshotSeq(key string) uint64 {
	name, err := subject.BucketKey(key)
	p.must(err)
	partition := p.partitionOf(key)
	m, err := p.stream(layout.Stream(partition)).GetLastMsgForSubject(p.b.Context(), layout.Prefix(partition)+name)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return 0
	}
	p.must(err)
	return m.Sequence
}

// storedKeys returns the users who have a snapshot, and those who have a transition.
func (p *process) storedKeys() (snapshots, transitions map[string]bool) {
	subjects := func(stream string) map[string]uint64 {
		info, err := p.stream(stream).Info(p.b.Context(), jetstream.WithSubjectFilter(">"))
		p.must(err)
		return info.State.Subjects
	}
	snapshots, transitions = map[string]bool{}, map[string]bool{}
	for _, stream := range layout.Streams() {
		for subj := range subjects(stream) {
			if key, ok := layout.Key(subj); ok {
				snapshots[key] = true
			}
		}
	}
	for subj := range subjects(subject.StreamTransitions) {
		if _, token, ok := subject.ParseTransition(subj); ok {
			transitions[string(token)] = true // the shop's users need no encoding
		}
	}
	return snapshots, transitions
}

// checkSteady fails unless visitors have expired, the shards have been rewritten and the logs purged.
func (in *installation) checkSteady(history []*traffic) {
	snapshots, transitions := in.storedKeys()
	for day, t := range history {
		age := len(history) - 1 - day
		for key := range t.anonymous {
			_, cart := slices.BinarySearch(t.carts, key)
			got := fmt.Sprintf("snapshot %t, transition %t", snapshots[key], transitions[key])
			switch {
			case age >= anonymousDays && (snapshots[key] || transitions[key]):
				in.b.Fatalf("%s: %s, a visitor of %d days ago: got %s, want neither", in.name, key, age, got)
			case age == 0 && (!snapshots[key] || transitions[key] != cart):
				in.b.Fatalf("%s: %s, a visitor of today: got %s, want true, %t", in.name, key, got, cart)
			}
		}
	}
	for _, shard := range layout.Streams() {
		in.checkNothingBefore(shard, in.now().Add(-shardAgeMax))
	}
	for p := range partitions {
		in.checkNothingBefore(subject.LogStream(p), in.now().Add(-logAgeMax))
	}
}

func (p *process) checkNothingBefore(stream string, at time.Time) {
	if oldest := p.stream(stream).CachedInfo().State.FirstTime; oldest.Before(at) {
		p.b.Fatalf("%s: the oldest message of %s: got %v, want none before %v", p.name, stream, oldest.UTC(), at.UTC())
	}
}

// footprint is what an installation holds. Sizes are in bytes.
type footprint struct {
	subjects             float64
	nodeHeap, serverHeap float64
	disk, logDisk        float64 // disk leaves out the logs
	restart              time.Duration
	restartCPU           time.Duration
}

// measureRunning returns the part of the footprint that needs no restart.
func (p *process) measureRunning() (f footprint) {
	streams := p.js.ListStreams(p.b.Context())
	for info := range streams.Info() {
		f.subjects += float64(info.State.NumSubjects)
	}
	p.must(streams.Err())
	p.probe("node-heap", &f.nodeHeap)
	p.eachFile(func(path string, size int64) {
		if strings.Contains(path, "/LOG_") {
			f.logDisk += float64(size)
		} else {
			f.disk += float64(size)
		}
	})
	return f
}

func (p *process) eachFile(visit func(path string, size int64)) {
	p.must(filepath.Walk(p.data, func(path string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // the node has just deleted it
			return nil
		}
		if err == nil && !info.IsDir() {
			visit(path, info.Size())
		}
		return err
	}))
}

// measureRestarts completes a footprint. The server's heap is small, so it needs a run with a dense profile.
func (in *installation) measureRestarts(f *footprint) {
	members := in.members()
	in.stop(syscall.SIGTERM)
	in.start(denseProfile)
	in.awaitCounts(members)
	in.probe("server-heap", &f.serverHeap)
	var took, cpu []time.Duration
	for range crashes {
		in.stop(syscall.SIGKILL)
		in.dropIndexes()
		began := time.Now()
		in.start(sparseProfile)
		in.awaitCounts(members)
		in.probe("follow", nil)
		took = append(took, time.Since(began))
		cpu = append(cpu, in.cpu())
	}
	f.restart, f.restartCPU = median(took), median(cpu)
	in.checkMembers(in.members(), members, "those before the crash")
	in.accounted = in.cpu()
}

// dropIndexes deletes the server's saved indexes of subjects. Whether a crash leaves a usable one depends on a
// timer of minutes, and above a million subjects it never does.
func (p *process) dropIndexes() {
	p.eachFile(func(path string, _ int64) {
		if filepath.Base(path) == "index.db" {
			p.must(os.Remove(path))
		}
	})
}

// awaitCounts waits until the node counts all members, for which it must have scanned the snapshots.
func (p *process) awaitCounts(members memberships) {
	for audience, keys := range members {
		p.await(func() error {
			got, err := p.client.Count(p.b.Context(), audience)
			if err == nil && got != len(keys) {
				return fmt.Errorf("members of %s: got %d, want %d", audience, got, len(keys))
			}
			return err
		})
	}
}

func median(values []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
