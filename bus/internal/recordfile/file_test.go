package recordfile_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/internal/testutil"
)

const secret = "secret"

func open(t *testing.T, path string) *recordfile.File {
	t.Helper()
	f, err := recordfile.Open(path, []byte(secret))
	testutil.Must(t, err)
	t.Cleanup(f.Close)
	return f
}

// version returns a record whose data follows from its key and sequence.
func version(key string, seq uint64, repeats int) recordfile.Record {
	return recordfile.Record{Kind: recordfile.Whole, Seq: seq, Key: key, Data: bytes.Repeat(fmt.Appendf(nil, "%s@%d ", key, seq), repeats)}
}

// contents returns each key's sequence, and checks that Each and Get agree on the data.
func contents(t *testing.T, f *recordfile.File, repeats int) map[string]uint64 {
	t.Helper()
	all := make(map[string]uint64)
	testutil.Must(t, f.Each(func(r recordfile.Record) error {
		got, ok := f.Get(r.Key)
		if want := version(r.Key, r.Seq, repeats); all[r.Key] != 0 || !ok || !bytes.Equal(r.Data, want.Data) || !bytes.Equal(got.Data, want.Data) {
			t.Errorf("%s at %d is repeated or has other data", r.Key, r.Seq)
		}
		all[r.Key] = r.Seq
		return nil
	}))
	return all
}

// TestDamageReturnsToACommit cuts a file at every length and flips every byte.
func TestDamageReturnsToACommit(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	f, random := open(t, path), rand.New(rand.NewPCG(1, 1))
	now, at := make(map[string]uint64), map[string]map[string]uint64{"": {}}
	for seq := uint64(1 << 40); seq < 1<<40+13; seq++ {
		key := strconv.Itoa(random.IntN(4))
		now[key] = f.Put(version(key, seq, 1))
		if kept := f.Put(version(key, seq-1, 1)); kept != seq {
			t.Fatalf("sequence %d replaced %d", kept, seq)
		}
		if token := strconv.FormatUint(seq, 10); seq%3 == 0 {
			f.Commit(recordfile.Commit{Seq: seq, Token: token})
			at[token] = maps.Clone(now)
		}
	}
	contents(t, f, 1) // writes the uncommitted records
	f.Close()
	whole, err := os.ReadFile(path)
	testutil.Must(t, err)
	reached := make(map[string]bool)
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{whole[:i], flipped} {
			testutil.Must(t, os.WriteFile(path, damaged, 0o600))
			f := open(t, path)
			if got, want := contents(t, f, 1), at[f.Last().Token]; !maps.Equal(got, want) {
				t.Fatalf("damage at %d leaves %v, want %v", i, got, want)
			}
			reached[f.Last().Token] = true
			f.Close()
		}
	}
	if len(reached) != len(at) {
		t.Errorf("returned to %d of %d commits", len(reached), len(at))
	}
}

func TestDamageWhileOpenDeletes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	f := open(t, path)
	f.Put(version("a", 1, 9))
	f.Commit(recordfile.Commit{Seq: 1, Token: "t"})
	testutil.Must(t, os.Truncate(path, 30))
	if r, ok := f.Get("a"); ok || !recordfile.IsDamage(f.Err()) {
		t.Errorf("read %+v, with the error %v", r, f.Err())
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the file is still there: %v", err)
	}
}

func TestCompactionKeepsConcurrentWrites(t *testing.T) {
	t.Parallel()
	const keys, repeats, writes = 500, 100, 20_000
	path := filepath.Join(t.TempDir(), "f")
	f, want := open(t, path), make(map[string]uint64)
	write := func(from, to uint64) {
		for seq := from; seq < to; seq++ {
			key := strconv.FormatUint(seq%keys, 10)
			want[key] = f.Put(version(key, seq, repeats))
		}
	}
	write(1, writes)
	var writing sync.WaitGroup
	writing.Go(func() { write(writes, writes+keys/2) })
	f.Compact()
	writing.Wait()
	f.Commit(recordfile.Commit{Seq: 1, Token: "t"})
	if got := contents(t, f, repeats); !maps.Equal(got, want) {
		t.Errorf("has %v, want %v", got, want)
	}
	f.Close()
	if got := contents(t, open(t, path), repeats); !maps.Equal(got, want) {
		t.Errorf("reopened, it has %v, want %v", got, want)
	}
	info, err := os.Stat(path)
	if testutil.Must(t, err); info.Size() > 1<<20 {
		t.Errorf("%d bytes are left", info.Size())
	}
}

func TestRewriteThatSyncsKeepsTheOtherRecords(t *testing.T) {
	t.Parallel()
	const keys, repeats = 100, 20_000
	f := open(t, filepath.Join(t.TempDir(), "file"))
	for n := range uint64(keys) {
		f.Put(version(fmt.Sprint("customer-", n), n+1, repeats))
	}
	f.Delete(func(r recordfile.Record) bool { return r.Seq == 1 })
	if got := len(contents(t, f, repeats)); got != keys-1 {
		t.Errorf("got %d records, want %d", got, keys-1)
	}
}

// Windows allows this only if every descriptor of the file does.
func TestFileIsReplacedAndRenamedWhileItIsRead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := open(t, filepath.Join(dir, "old"))
	f.Put(version("kept", 1, 1))
	f.Put(version("erased", 2, 1))
	testutil.Must(t, f.Each(func(visited recordfile.Record) error {
		if visited.Key != "kept" {
			return nil
		}
		f.Delete(func(r recordfile.Record) bool { return r.Key == "erased" })
		return f.Rename(filepath.Join(dir, "new"))
	}))
	if got, want := contents(t, f, 1), map[string]uint64{"kept": 1}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 || files[0].Name() != "new" {
		t.Errorf("got files %v (%v), want only new", files, err)
	}
}
