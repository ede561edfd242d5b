package destination

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
)

func deliveredEntries(from, n int) []logEntry {
	entries := make([]logEntry, n)
	for i := range entries {
		at := int64(1_800_000_000_000 - i%7*1000)
		entries[i] = logEntry{seq: uint64(from + 3*i), at: at, settled: at + int64(i) - 5, ending: ending{Outcome: OutcomeDelivered}}
	}
	return entries
}

func TestPageRoundTrip(t *testing.T) {
	t.Parallel()
	entries := deliveredEntries(10, pageEntries)
	for i := range 2 * pageReasonsMax {
		entries[i].ending = ending{Outcome: OutcomeFailed, Reason: fmt.Sprint("error ", i)}
	}
	entries[500].ending = ending{Outcome: OutcomeSkipped, Reason: string(SkipNoAddress), OpenFor: 3_600_000, Guest: true}
	data := encodePage(10, entries)
	for i := pageReasonsMax; i < 2*pageReasonsMax; i++ {
		entries[i].Reason = ""
	}
	if got, err := decodePage(10, data); err != nil || !slices.Equal(got, entries) {
		t.Errorf("got %d other entries, %v", len(got), err)
	}
	if got, err := decodePage(11, data); err != nil || got != nil {
		t.Errorf("the slot's previous page gave %d entries, %v", len(got), err)
	}
	for _, damaged := range []string{`{`, `{"rows":"AgIC"}`, `{"rows":"AgICAg=="}`} {
		if _, err := decodePage(0, []byte(damaged)); !errors.Is(err, errPageDamaged) {
			t.Errorf("%s: got %v", damaged, err)
		}
	}
}

func TestMergeKeepsDeliveriesAndLatestOutcomes(t *testing.T) {
	t.Parallel()
	entry := func(seq uint64, at int64, o Outcome) logEntry {
		return logEntry{seq: seq, at: at, ending: ending{Outcome: o}}
	}
	got := mergeEntries(
		[]logEntry{entry(1, 1, OutcomeDelivered), entry(3, 1, OutcomeFailed), entry(4, 1, OutcomeDelivered)},
		[]logEntry{entry(1, 1, OutcomeSkipped), entry(2, 1, OutcomeFailed), entry(3, 1, OutcomeDelivered), entry(4, 2, OutcomeSkipped)})
	want := []logEntry{entry(1, 1, OutcomeDelivered), entry(2, 1, OutcomeFailed), entry(3, 1, OutcomeDelivered), entry(4, 2, OutcomeSkipped)}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestIndexDropsTheOldestPages(t *testing.T) {
	t.Parallel()
	var x outcomeIndex
	entries := deliveredEntries(5, (pagesMax+2)*pageEntries)
	x.extend(nil, entries)
	oldest, last := entries[2*pageEntries].seq, entries[len(entries)-pageEntries:]
	if len(x.Starts) != pagesMax || x.pageOf(oldest-1) != -1 || x.pageOf(oldest) != 0 || x.slot(0) != "2" || x.slot(pagesMax-1) != "1" {
		t.Fatalf("got %d pages from number %d, at sequence %d", len(x.Starts), x.First, x.Starts[0])
	}
	if x.extend(last, []logEntry{{seq: last[0].seq + 1}}) {
		t.Error("a retry within the last page started a page")
	}
	if next := last[pageEntries-1].seq + 1; !x.extend(last, []logEntry{{seq: next}}) || x.pageOf(next) != pagesMax-1 || x.pageOf(next-1) != pagesMax-2 {
		t.Error("an entry after a full page did not start a page")
	}
}

func TestDocumentsAreParsedOnce(t *testing.T) {
	t.Parallel()
	var cache parseCache
	parse := func(formula string) uintptr {
		t.Helper()
		spec := `{"destination":"crm","url":"https://crm.example","map":{"id":{"formula":"` + formula + `"}}}`
		cfg, err := cache.parse(&control.Resource{Name: "crm", Spec: []byte(spec)}, nil)
		if err != nil || fmt.Sprint(cfg.Map["id"]) != formula {
			t.Fatalf("got %v, %v; want %s", cfg.Map, err, formula)
		}
		return reflect.ValueOf(cfg.Map).Pointer()
	}
	if first := parse("key"); parse("key") != first {
		t.Error("an unchanged document was parsed again")
	}
	parse("userId")
	if cache.retain(nil); len(cache.byName) != 0 {
		t.Error("a deleted destination is still cached")
	}
}
