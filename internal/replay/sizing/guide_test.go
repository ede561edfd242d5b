package sizing

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

// guideCell returns a cell of the table row with the given first cell.
func guideCell(t *testing.T, guide, row string, column int) string {
	t.Helper()
	_, rest, ok := strings.Cut(guide, "\n| "+row+" | ")
	if !ok {
		t.Fatalf("the sizing guide has no row %q", row)
	}
	line, _, _ := strings.Cut(rest, " |\n")
	return strings.Split(line, " | ")[column]
}

func TestTheGuideUsesDoctorsFormula(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/sizing.md")
	testutil.Must(t, err)
	unitCosts, err := os.ReadFile("../../../docs/reference/capacity.md")
	testutil.Must(t, err)
	guide := string(page) + string(unitCosts)
	for _, want := range []string{fmt.Sprintf("subjects × %d B", SubjectMemory), fmt.Sprintf("| %d B per subject", SubjectMemory)} {
		if !strings.Contains(guide, want) {
			t.Errorf("the sizing guide lacks %q", want)
		}
	}
	unit := func(row string) float64 {
		number := strings.Fields(guideCell(t, guide, row, 0))[0]
		n, err := strconv.ParseFloat(strings.ReplaceAll(number, ",", ""), 64)
		testutil.Must(t, err)
		return n
	}
	for example := range 3 {
		input := func(row string) float64 {
			n, err := strconv.ParseFloat(strings.NewReplacer(",", "", "%", "e-2").Replace(guideCell(t, guide, row, example)), 64)
			testutil.Must(t, err)
			return n
		}
		visitors, signIn := input("New anonymous visitors a day"), input("Those who sign in")
		subjects := func(kept, recordDays float64) float64 {
			known := input("Known users") * (1 + input("Membership records per known user"))
			records := Subjects(visitors*input("Membership records per visitor"), audience.Millis(recordDays)*Day)
			others := visitors * (1 - signIn)
			return known + records + Subjects(visitors*signIn, 365*Day) + Subjects(others*kept, 30*Day) + Subjects(others*(1-kept), short)
		}
		recordDays := input("Days for which those stay")
		all := subjects(input("Of the others, kept for 30 days"), recordDays)
		gigabytes := func(bytes float64) string { return fmt.Sprintf("%.1f GB", bytes/1e9) }
		for row, want := range map[string]string{
			"**Subjects**":                             fmt.Sprintf("%.1f million", all/1e6),
			"**Memory of each of three servers**":      gigabytes(Memory(all)),
			"The same if no definition keeps visitors": gigabytes(Memory(subjects(0, recordDays))),
			"The same without `--forget-blank`":        gigabytes(Memory(subjects(1, 30))),
			"Disk of each for the subjects":            gigabytes(all * unit("Disk for snapshots and membership records")),
			"Disk of each for 72 hours of log":         gigabytes(input("Events per second, on average") * 72 * 3600 * unit("Disk for the log")),
		} {
			if got := guideCell(t, guide, row, example); got != want {
				t.Errorf("example %d, %s: got %s, want %s", example+1, row, got, want)
			}
		}
	}
}
