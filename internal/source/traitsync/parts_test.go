package traitsync

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher"
	table "github.com/usher-audiences/usher/internal/source"
)

func TestLostPartIsNoRemoval(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		remove, shorten bool
		marker          bool
		want            error
	}{
		"last part missing":      {remove: true, marker: true, want: ErrShape},
		"cut at a line":          {shorten: true, want: ErrShape},
		"row deleted, with mark": {shorten: true, marker: true},
	} {
		dir := t.TempDir()
		part := func(name string) table.Table { return table.Table{From: filepath.Join(dir, name)} }
		put(t, part("part-00000.csv"), "id,plan\nu1,pro\n")
		put(t, part("part-00001.csv"), "id,plan\nu2,pro\nu3,pro\n")
		if c.marker {
			put(t, part("_SUCCESS"), "")
		}
		f := Feed{People: table.Table{From: dir, Key: "id"}, Unset: true, Dir: t.TempDir()}
		if _, err := f.Run(t.Context(), discard{}, Options{}); err != nil {
			t.Fatal(err)
		}
		if c.shorten {
			put(t, part("part-00001.csv"), "id,plan\nu2,pro\n")
		}
		if c.remove {
			if err := os.Remove(part("part-00001.csv").From); err != nil {
				t.Fatal(err)
			}
		}
		if result, err := f.Run(t.Context(), discard{}, Options{}); !errors.Is(err, c.want) || (result.Removed == 0) != (c.want != nil) {
			t.Errorf("%s: %+v, %v; want %v", name, result, err, c.want)
		}
	}
}

type discard struct{}

func (discard) UpdateTraitsRawAsync(context.Context, usher.UserKey, []byte) error { return nil }
func (discard) Flush(context.Context) error                                       { return nil }
