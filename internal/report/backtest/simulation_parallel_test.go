package backtest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const peopleRules = `
audience: cart
when: {all: [{event: A}, {event: B, count: 0}]}
---
audience: lately
when: {event: "*", count: 2, within: 5s}
hold_for: 2s
---
audience: keen
when: {trait: plan, eq: pro}
`

// TestPeopleOnAnyCores runs a log in which people sign in, onwards and from
// shared devices, on one core and on several: the same comes of it, byte for byte.
func TestPeopleOnAnyCores(t *testing.T) {
	t.Parallel()
	merged := 0
	for seed := range uint64(30) {
		log := signInLog(rand.New(rand.NewPCG(seed, 5)))
		want := simulatedOn(t, 1, log)
		merged += strings.Count(want, `"cause":"merge"`)
		for _, cores := range []int{2, 5} {
			if got := simulatedOn(t, cores, log); got != want {
				t.Fatalf("seed %d, %d cores: got\n%s\nwant\n%s", seed, cores, got, want)
			}
		}
	}
	if merged < 1000 {
		t.Errorf("only %d transitions by signing in", merged)
	}
}

func simulatedOn(t *testing.T, cores int, log string) string {
	t.Helper()
	definitions, err := rules.Parse("people.yaml", []byte(peopleRules))
	if err != nil {
		t.Fatal(err)
	}
	set, err := Compile(definitions)
	if err != nil {
		t.Fatal(err)
	}
	p := newParallelRun(set, session.Config{Idle: 8000}, cores)
	var out bytes.Buffer
	lines, err := source.OpenLog(t.Context(), source.Table{From: "-", Stdin: strings.NewReader(log), Format: "jsonl"}, source.EventFormat{}, source.LogOrder{})
	if err != nil {
		t.Fatal(err)
	}
	defer lines.Close()
	b := new(batch)
	for b.err == nil {
		b.read(lines)
		for _, x := range p.take(b) {
			fmt.Fprintf(&out, "line %d: %v\n", b.lines[x.line].number, x.err)
		}
		p.write(&out, endOfLog())
	}
	if !errors.Is(b.err, io.EOF) {
		t.Fatal(b.err)
	}
	if err := p.advance(2e12); err != nil {
		t.Fatal(err)
	}
	p.write(&out, endOfLog())
	fmt.Fprintf(&out, "%d keys", p.users())
	return out.String()
}

// signInLog draws more lines than a batch has. Many fall on one instant.
func signInLog(r *rand.Rand) string {
	var log strings.Builder
	at := int64(1_767_225_600_000)
	for range batchMax * 5 / 2 {
		at += 500 * int64(r.IntN(2))
		stamp := membership.FormatTime(at - 500*int64(r.IntN(4)))
		user, device := fmt.Sprint("u", r.IntN(400)), fmt.Sprint("a", r.IntN(900))
		switch r.IntN(12) {
		case 0:
			fmt.Fprintf(&log, `{"type":"identify","userId":%q,"anonymousId":%q,"timestamp":%q,"traits":{"plan":%q}}`, user, device, stamp, []string{"pro", "free"}[r.IntN(2)])
		case 1:
			fmt.Fprintf(&log, `{"type":"alias","userId":%q,"previousId":%q,"timestamp":%q}`, user, fmt.Sprint("u", r.IntN(400)), stamp)
		case 2:
			log.WriteString(`{"type":"track"}`)
		default:
			id := fmt.Sprintf(`"anonymousId":%q`, device)
			if r.IntN(2) == 0 {
				id = fmt.Sprintf(`"userId":%q`, user)
			}
			fmt.Fprintf(&log, `{"type":"track","event":%q,%s,"timestamp":%q}`, []string{"A", "A", "B"}[r.IntN(3)], id, stamp)
		}
		log.WriteByte('\n')
	}
	return log.String()
}
