package logfilter_test

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/usher-audiences/usher/internal/wire/logfilter"
)

func newCodec() logfilter.Codec { return logfilter.NewCodec([]byte("secret"), 3, 19) }

func termOf(user int) logfilter.Term { return logfilter.TermOf("u" + strconv.Itoa(user)) }

type message struct {
	time    int64
	term    logfilter.Term
	deleted bool
}

// history is a log with an owner who stores its filters.
type history struct {
	t       *testing.T
	random  *rand.Rand
	log     []message // from sequence 1
	now     int64
	owner   logfilter.Collector
	read    int
	filters [][]byte
}

const users = 20_000

func (h *history) append(count int) {
	for range count {
		h.now++
		h.log = append(h.log, message{time: h.now, term: termOf(h.random.IntN(users))})
	}
}

func (h *history) catchUp() {
	for ; h.read < len(h.log); h.read++ {
		m := h.log[h.read]
		if m.deleted {
			continue
		}
		if r := h.owner.Add(uint64(h.read+1), m.time, m.term); r != nil {
			data, err := newCodec().Encode(r)
			if err != nil {
				h.t.Fatal(err)
			}
			h.filters = append(h.filters, data)
		}
	}
}

// failOver gives the log an owner who starts at an earlier checkpoint.
func (h *history) failOver() {
	h.owner = logfilter.Collector{}
	h.read = max(0, min(h.read, len(h.log))-h.random.IntN(3000))
}

// search returns the spans for a term, and the number of messages that were read to confirm the filters.
func (h *history) search(first uint64, term logfilter.Term) (spans []logfilter.Span, lookups int) {
	codec := newCodec()
	hashes := codec.Hashes([]logfilter.Term{term})
	var verdicts []logfilter.Verdict
	for _, data := range h.filters {
		v, valid := codec.Test(data, hashes)
		if !valid {
			h.t.Fatal("a stored filter is not valid")
		}
		verdicts = append(verdicts, v)
	}
	spans, err := logfilter.Search(logfilter.Span{First: first, Last: uint64(len(h.log))}, verdicts, func(seq uint64) (int64, error) {
		lookups++
		if seq > uint64(len(h.log)) || h.log[seq-1].deleted {
			return 0, nil
		}
		return h.log[seq-1].time, nil
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return spans, lookups
}

// disturb makes one random change. Filters survive each, also those of messages that the log loses.
func (h *history) disturb(backup *[]message) {
	switch h.random.IntN(7) {
	case 0:
		h.failOver()
	case 1: // a power cut
		h.log = h.log[:max(0, len(h.log)-h.random.IntN(3000))]
		h.failOver()
	case 2:
		*backup = slices.Clone(h.log)
	case 3: // a restore, which brings erased messages back
		h.log = slices.Clone(*backup)
		h.failOver()
	case 4: // an erasure, with the end of a range
		h.log[h.random.IntN(len(h.log))].deleted = true
		h.log[max(0, h.random.IntN(len(h.log))/logfilter.RangeSize*logfilter.RangeSize-1)].deleted = true
	case 5: // a filter was not stored
		h.filters = slices.DeleteFunc(h.filters, func([]byte) bool { return h.random.IntN(8) == 0 })
	}
}

func TestSearchFindsWhatAFullSearchFinds(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		h := &history{t: t, random: rand.New(rand.NewPCG(seed, 1))}
		var backup []message
		var erased []logfilter.Term
		for range 25 {
			h.append(1 + h.random.IntN(2500))
			if h.random.IntN(3) > 0 {
				h.catchUp()
			}
			terms := slices.Clone(erased)
			for range 8 {
				terms = append(terms, h.log[h.random.IntN(len(h.log))].term)
			}
			h.check(seed, terms)
			h.disturb(&backup)
			for _, m := range h.log {
				if m.deleted && !slices.Contains(erased, m.term) {
					erased = append(erased, m.term)
				}
			}
		}
	}
}

func (h *history) check(seed uint64, terms []logfilter.Term) {
	first := 1 + h.random.Uint64N(uint64(len(h.log)))/4 // after a purge
	for _, term := range terms {
		spans, _ := h.search(first, term)
		for seq := first; seq <= uint64(len(h.log)); seq++ {
			if m := h.log[seq-1]; m.term != term || m.deleted {
				continue
			}
			if !slices.ContainsFunc(spans, func(s logfilter.Span) bool { return s.First <= seq && seq <= s.Last }) {
				h.t.Fatalf("seed %d: got the spans %v, want one with sequence %d", seed, spans, seq)
			}
		}
	}
}

func TestSearchReadsOnlyMatchingRangesAndTheTail(t *testing.T) {
	t.Parallel()
	h := &history{t: t, random: rand.New(rand.NewPCG(1, 1))}
	h.append(50*logfilter.RangeSize + 10)
	ann := logfilter.TermOf("ann")
	for _, seq := range []int{1024, 1025, 20_000} {
		h.log[seq-1].term = ann
	}
	h.catchUp()
	got, lookups := h.search(7, ann)
	want := []logfilter.Span{{First: 7, Last: 2048}, {First: 19_457, Last: 20_480}, {First: 51_201, Last: 51_210}}
	if !slices.Equal(got, want) || lookups != 1 {
		t.Errorf("got %v after %d look-ups, want %v after 1", got, lookups, want)
	}
}

func TestRestoredMessageIsFound(t *testing.T) {
	t.Parallel()
	h := &history{t: t, random: rand.New(rand.NewPCG(1, 1))}
	h.append(2 * logfilter.RangeSize)
	ann := logfilter.TermOf("ann")
	h.log[9].term, h.log[9].deleted = ann, true
	h.catchUp()
	h.log[9].deleted = false
	got, _ := h.search(1, ann)
	if want := []logfilter.Span{{First: 1, Last: 1024}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFilterHoldsAnyNumberOfTerms(t *testing.T) {
	t.Parallel()
	codec := newCodec()
	var terms []logfilter.Term
	for count := range 2*logfilter.RangeSize + 1 {
		data, err := codec.Encode(&logfilter.Range{Terms: terms})
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range []int{0, count / 2, count - 1} {
			if count == 0 {
				break
			}
			if v, valid := codec.Test(data, codec.Hashes(terms[i:i+1])); !valid || !v.Match {
				t.Fatalf("term %d of %d: got valid %t and match %t, want both", i, count, valid, v.Match)
			}
		}
		if _, valid := codec.Test(data, codec.Hashes([]logfilter.Term{1, 2, 3})); !valid {
			t.Fatalf("the filter of %d terms is not valid", count)
		}
		terms = append(terms, termOf(count))
	}
}

// storedFilter holds the users 0 to 2.
const storedFilter = "010000000000000003000000000000000200000000000000c15c0289ec2d0a910800000007000000010000000800000018000000" +
	"000000000000000000000000000000000000000000000000000000000000cdd987120000000000000000000005a900001fedf84236963b45f5e1e6113450c689"

// If this fails after a library's update, raise the format.
func TestStoredFilterKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	codec := newCodec()
	data, _ := hex.DecodeString(storedFilter)
	for user := range 6 {
		got, valid := codec.Test(data, codec.Hashes([]logfilter.Term{termOf(user)}))
		want := logfilter.Verdict{Identity: logfilter.Identity{Number: 1, End: 3, PreviousEnd: 2}, Match: user < 3}
		if !valid || got != want {
			data, _ = codec.Encode(&logfilter.Range{Identity: want.Identity, Terms: []logfilter.Term{termOf(0), termOf(1), termOf(2)}})
			t.Fatalf("user %d: got %+v (valid: %t), want %+v; this build stores %x", user, got, valid, want, data)
		}
	}
}

func TestForeignOrDamagedFilterIsIgnored(t *testing.T) {
	t.Parallel()
	data, _ := hex.DecodeString(storedFilter)
	for name, codec := range map[string]logfilter.Codec{
		"secret":     logfilter.NewCodec([]byte("another"), 3, 19),
		"partition":  logfilter.NewCodec([]byte("secret"), 4, 19),
		"evaluation": logfilter.NewCodec([]byte("secret"), 3, 20),
	} {
		if _, valid := codec.Test(data, nil); valid {
			t.Errorf("another %s: got a valid filter, want none", name)
		}
	}
	for i := range data {
		flipped := bytes.Clone(data)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{data[:i], flipped} {
			if _, valid := newCodec().Test(damaged, nil); valid {
				t.Fatalf("damage at byte %d: got a valid filter, want none", i)
			}
		}
	}
}

// BenchmarkMessage is a message's share of collecting and encoding, for visits of three events.
func BenchmarkMessage(b *testing.B) {
	keys := make([]string, 4096)
	for i := range keys {
		keys[i] = "0b9f6c1e-5d2a-4c7b-9e31-" + strconv.Itoa(100_000_000_000+i/3)
	}
	var c logfilter.Collector
	for seq := uint64(1); b.Loop(); seq++ {
		if r := c.Add(seq, int64(seq), logfilter.TermOf(keys[seq%4096])); r != nil {
			_, err := newCodec().Encode(r)
			if err != nil {
				b.Fatal(err)
			}
		}
	}
}
