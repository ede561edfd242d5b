package extsort

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestSorter compares with a stable sort in memory, with and without spilled runs.
func TestSorter(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOf(rapid.StringMatching(`[a-c]{0,3}`)).Draw(t, "keys")
		s := New(dir, rapid.IntRange(1, 400).Draw(t, "memory"))
		defer s.Close()
		var want []string
		for i, key := range keys {
			value := fmt.Sprint(i)
			if err := s.Add([]byte(key), []byte("v"), []byte(value)); err != nil {
				t.Fatal(err)
			}
			want = append(want, key+"=v"+value)
		}
		slices.SortStableFunc(want, func(a, b string) int {
			ka, _, _ := strings.Cut(a, "=")
			kb, _, _ := strings.Cut(b, "=")
			return strings.Compare(ka, kb)
		})
		m, err := s.Sorted()
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for {
			key, value, err := m.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(key)+"="+string(value))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
