package logform

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestEarlierRulesEndAtTheTakeover(t *testing.T) {
	t.Parallel()
	const label = "application/msgpack"
	end := End{Seq: 10, Time: 100}
	for name, c := range map[string]struct {
		at                   End
		contentType, payload string
		encoding             membership.Encoding
		id                   string
	}{
		"old, with the header":    {end, label, "\x80", membership.LegacyMessagePack, ""},
		"old, with another":       {end, "application/x-msgpack", "\x80", membership.JSON, ""},
		"new, without a header":   {End{Seq: 11, Time: 100}, "", "\xde\x00\x00", membership.MessagePack, "7"},
		"new JSON, with a header": {End{Seq: 11, Time: 101}, label, "{}", membership.JSON, "7"},
		"new and empty":           {End{Seq: 11, Time: 101}, "", "", membership.JSON, "7"},
		"in a recreated log":      {End{Seq: 1, Time: 101}, "", "\x80", membership.MessagePack, "7"},
	} {
		header := nats.Header{"Content-Type": {c.contentType}, nats.MsgIdHdr: {"7"}}
		if encoding, id := end.Read(c.at.Seq, c.at.Time, header, []byte(c.payload)); encoding != c.encoding || id != c.id {
			t.Errorf("%s: got encoding %d and id %q, want %d and %q", name, encoding, id, c.encoding, c.id)
		}
	}
}

func TestCacheRereadsUntilTheTakeover(t *testing.T) {
	t.Parallel()
	var cache Cache
	for _, c := range []struct {
		record string
		want   uint64
		whole  bool // of the message 8
	}{
		{`{"evaluation":19}`, 1<<64 - 1, true},
		{`{"evaluation":20,"legacyEnds":[{"seq":3},{"seq":5}]}`, 5, true},
		{`{"evaluation":21,"legacyEnds":[{"seq":3},{"seq":5}],"wholeEnds":[{"seq":9},{"seq":7}]}`, 5, false},
		{`not read again`, 5, false},
	} {
		testutil.Must(t, cache.Load(func() ([]byte, error) { return []byte(c.record), nil }))
		if got := cache.End(1).Seq; got != c.want {
			t.Errorf("after %s: got the end %d, want %d", c.record, got, c.want)
		}
		if got := cache.End(1).WholeOnly(8, 0); got != c.whole || !cache.End(1).WholeOnly(7, 0) {
			t.Errorf("after %s: message 8 is rejected whole: got %v, want %v, and 7 always", c.record, got, c.whole)
		}
	}
}
