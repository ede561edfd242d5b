package modelload

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
)

var monday = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

func changedIDs(from, to *model.Table) string {
	var ids []string
	for d := range model.Diff(from, to) {
		ids = append(ids, d.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// reloaded returns a memory as the next run reads it.
func reloaded(t *testing.T, memory Memory) (read Memory) {
	t.Helper()
	data, err := json.Marshal(memory)
	testutil.Must(t, err)
	testutil.Must(t, json.Unmarshal(data, &read))
	return read
}

func TestOnlyChangesOfTheWorldAreNews(t *testing.T) {
	t.Parallel()
	table, now := read(t, "id,price\na,1\nb,1\nc,19\nd,1\n", nil).Table, monday
	var memory Memory
	for _, step := range []struct {
		name, rows   string
		days         int
		silent, news string
	}{
		{"a change and a new row", "a,2\nb,1\nc,19\nd,1\ne,1\n", 0, "", "a e"},
		{"a file that ends in a cell", "a,3\nb,1\nc,1", 0, "c d e", "a"},
		{"the same file", "a,3\nb,1\nc,1", 1, "", ""},
		{"the whole file", "a,3\nb,2\nc,19\nd,2\n", 28, "c d", "b"},
		{"later changes of those rows, without a last line break", "a,3\nb,2\nc,9\nd,3", 0, "", "c d"},
		{"a return after a month", "a,3\nb,2\nc,9\nd,3\ne,1\n", 3, "", "e"},
		{"bad rows", "a,x\nb,2\nb,3\nc,9\nd,3\ne,1\nf,x\n", 0, "", ""},
		{"their repair", "a,4\nb,3\nc,8\nd,3\ne,1\nf,1\n", 0, "a b f", "c"},
		{"unreadable keys", "a;5\nb,4\nc,8\nd,3\ne,1\nf,1\ng;1\n", 0, "", "b"},
		{"their repair", "a,5\nb,5\nc,8\nd,3\ne,1\nf,1\ng,1\n", 0, "a g", "b"},
	} {
		now = now.AddDate(0, 0, step.days)
		r := read(t, "id,price\n"+step.rows, table)
		plan := r.Plan(&memory, now)
		if silent, news := changedIDs(table, plan.Quiet), changedIDs(plan.Quiet, r.Table); silent != step.silent || news != step.news {
			t.Fatalf("%s: got silent %q and news %q, want %q and %q", step.name, silent, news, step.silent, step.news)
		}
		for when, stored := range map[string]*model.Table{"before": table, "after": plan.Quiet} {
			again := read(t, "id,price\n"+step.rows, stored)
			during := reloaded(t, plan.During)
			resumed := again.Plan(&during, now)
			if news := changedIDs(resumed.Quiet, again.Table); news != step.news {
				t.Errorf("%s, with a crash %s the silent load: got news %q, want %q", step.name, when, news, step.news)
			}
			if !slices.Equal(resumed.After.Skipped, plan.After.Skipped) {
				t.Errorf("%s, with a crash %s the silent load: got skipped %v, want %v", step.name, when, resumed.After.Skipped, plan.After.Skipped)
			}
		}
		table, memory = r.Table, reloaded(t, plan.After)
	}
}

func TestMemoryKeepsTheLatestRemovalsWithinOneRecord(t *testing.T) {
	t.Parallel()
	var memory Memory
	const perDay = 60_000
	for day := range 3 {
		ids := make(idSet, perDay)
		for i := range ids {
			ids[i] = uint32(day*perDay + i)
		}
		memory.Removed = withRemovals(memory.Removed, ids, monday.AddDate(0, 0, day))
		memory.setSkipped(ids[:skippedMax], skippedMax)
	}
	data, err := json.Marshal(memory)
	testutil.Must(t, err)
	if len(memory.Removed) != 2 || len(memory.Removed[0].IDs) != perDay || len(data) > 700<<10 {
		t.Errorf("got %d days in %d bytes, want all of the last day and a part of the one before, in 700 KB", len(memory.Removed), len(data))
	}
}

func TestRepairOfTooManyRowsToListIsSilent(t *testing.T) {
	t.Parallel()
	rows := func(price string) string {
		var text strings.Builder
		for i := range skippedMax + 1 {
			fmt.Fprintf(&text, "p%d,%s\n", i, price)
		}
		return "id,price\n" + text.String()
	}
	stored := read(t, rows("2"), nil).Table
	memory := reloaded(t, read(t, rows("x"), stored).Plan(new(Memory), monday).After)
	repaired := read(t, rows("1"), stored)
	if news := changedIDs(repaired.Plan(&memory, monday).Quiet, repaired.Table); news != "" {
		t.Errorf("got news of %.40s, want none", news)
	}
}
