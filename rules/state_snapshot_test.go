package rules

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

func TestSnapshotMapsAndNilAgreeWithLibrary(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 15, 16, 1<<16 - 1, 1 << 16} {
		var want bytes.Buffer
		e := msgpack.NewEncoder(&want)
		err := errors.Join(e.EncodeMapLen(size), e.EncodeBytes(nil), e.EncodeNil())
		w := NewSnapshotWriter(nil)
		w.object(size)
		w.Binary(nil)
		w.Plain(nil)
		if err != nil || !bytes.Equal(w.Bytes(), want.Bytes()) {
			t.Errorf("%d pairs: got %x, want %x (%v)", size, w.Bytes(), want.Bytes(), err)
		}
	}
}

// TestSnapshotValuesAgreeWithLibrary covers both sides of each boundary between two forms.
func TestSnapshotValuesAgreeWithLibrary(t *testing.T) {
	t.Parallel()
	for bit := range 64 {
		for _, n := range []int64{1<<bit - 1, 1 << bit, -1 << bit, -1<<bit - 1} {
			size := int(min(max(n, 0), 1<<16))
			text, number := strings.Repeat("x", size), float64(n)/math.Pi
			var want bytes.Buffer
			e := msgpack.NewEncoder(&want)
			err := errors.Join(e.EncodeInt(n), e.EncodeUint(uint64(n)), e.EncodeBool(n > 0), e.EncodeArrayLen(size),
				e.EncodeString(text), e.EncodeBytes([]byte(text)), e.EncodeFloat64(number))
			w := NewSnapshotWriter(nil)
			w.Int(n)
			w.Uint(uint64(n))
			w.Bool(n > 0)
			w.List(size)
			w.Text(text)
			w.Binary([]byte(text))
			if w.Plain(number); err != nil || !bytes.Equal(w.Bytes(), want.Bytes()) {
				t.Fatalf("%d: got %.40x, want %.40x (%v)", n, w.Bytes(), want.Bytes(), err)
			}
			for cut := range min(want.Len(), 64) {
				r := NewSnapshotReader(want.Bytes()[:want.Len()-cut])
				got := [...]any{r.Int(), r.Uint(), r.Bool(), r.List(), r.Text(), string(r.Binary()), r.Plain(1)}
				if whole := r.End() == nil; whole != (cut == 0) || whole && got != [...]any{n, uint64(n), n > 0, size, text, text, number} {
					t.Fatalf("%d without its last %d bytes: got %.20v, %v", n, cut, got, r.Err())
				}
			}
		}
	}
}
