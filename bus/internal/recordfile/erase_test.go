package recordfile_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/internal/testutil"
)

func hashOf(key string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(key))
	return mac.Sum(nil)
}

func always(recordfile.Record) bool { return true }

// inventory returns the sequence of each key, and those that are withheld.
func inventory(t *testing.T, f *recordfile.File) (stored map[string]uint64, withheld map[uint64]bool) {
	t.Helper()
	stored, withheld = map[string]uint64{}, map[uint64]bool{}
	testutil.Must(t, f.Each(func(r recordfile.Record) error {
		if r.Kind == recordfile.Withheld {
			withheld[r.Seq] = true
			return nil
		}
		stored[r.Key] = r.Seq
		if got, _ := f.Get(r.Key); !bytes.Equal(got.Data, version(r.Key, r.Seq, 2).Data) {
			t.Errorf("%s at %d: got the data %q", r.Key, r.Seq, got.Data)
		}
		return nil
	}))
	return stored, withheld
}

// Erasures of all or of the earlier versions take turns with writes, compactions and reopenings.
func TestEraseLeavesNoUnwantedVersion(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	f, random := open(t, path), rand.New(rand.NewPCG(1, 1))
	want, wantWithheld := map[string]uint64{}, map[uint64]bool{}
	for seq := uint64(1); seq < 1500; seq++ {
		key := fmt.Sprintf("user%d-", random.IntN(8))
		switch n := random.IntN(50); n {
		case 0:
			f.Commit(recordfile.Commit{Seq: seq, Token: "t"})
			f.Close()
			f = open(t, path)
		case 1:
			f.Delete(func(r recordfile.Record) bool { return r.Key == key })
			delete(want, key)
		case 2, 3, 4, 5:
			below := want[key] + uint64(n%2)
			got, withheld := f.Erase(hashOf(key), func(r recordfile.Record) bool { return r.Seq < below })
			all := below > want[key] && want[key] > 0
			if withheld != all || (all && got != key) {
				t.Fatalf("step %d: got the key %q (%t), want %q (%t)", seq, got, withheld, key, all)
			}
			if all {
				wantWithheld[want[key]] = true
				delete(want, key)
			}
			left := 3 * min(int(want[key]), 1) // a version has its key once, and twice in its data
			data, err := os.ReadFile(path)
			testutil.Must(t, err)
			if got := bytes.Count(data, []byte(key)); got != left {
				t.Fatalf("step %d: got %s %d times in the file, want %d", seq, key, got, left)
			}
		default:
			want[key] = f.Put(version(key, seq, 2))
		}
		if seq%10 > 0 {
			continue // leaves records in the buffer
		}
		if got, withheld := inventory(t, f); !maps.Equal(got, want) || !maps.Equal(withheld, wantWithheld) {
			t.Fatalf("step %d: got %v and withheld %v, want %v and %v", seq, got, withheld, want, wantWithheld)
		}
	}
}

func TestEraseDuringReadsLeavesTheFileUsable(t *testing.T) {
	t.Parallel()
	const keys = 300
	f := open(t, filepath.Join(t.TempDir(), "f"))
	for n := range uint64(keys) {
		f.Put(version(fmt.Sprint(n), n+1, 500))
	}
	var erasing sync.WaitGroup
	erasing.Go(func() {
		for n := range keys {
			f.Put(version(fmt.Sprint(n), uint64(keys+n+1), 500))
			f.Erase(hashOf(fmt.Sprint(n)), always)
		}
	})
	for f.Has(fmt.Sprint(keys - 1)) {
		visited := 0
		err := f.Each(func(r recordfile.Record) error {
			if r.Kind == recordfile.Whole || r.Kind == recordfile.Withheld {
				visited++
			}
			f.Get(r.Key)
			return nil
		})
		if err == nil && visited != keys {
			t.Errorf("a scan succeeded with %d records, want %d", visited, keys)
		}
	}
	erasing.Wait()
	testutil.Must(t, f.Err())
}

func TestFileOfTheEarlierFormatOpensEmpty(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	old, _ := hex.DecodeString("3f9625bf210000000100000000000000030001616e6e6865722061646472657373beda32591c00000001000000000000000000046120746f6b656e4031") // a record and a commit
	testutil.Must(t, os.WriteFile(path, old, 0o600))
	f := open(t, path)
	data, err := os.ReadFile(path)
	testutil.Must(t, err)
	if len(data) > 0 || f.Last().Token != "" || f.Has("ann") {
		t.Errorf("got %d bytes and the commit %+v, want an empty file", len(data), f.Last())
	}
}
