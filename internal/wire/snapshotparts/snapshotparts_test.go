package snapshotparts

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestJoinEndsBeforeAMissingPart(t *testing.T) {
	t.Parallel()
	stored := map[string][]byte{"u.a.0": []byte("1"), "u.a.1": []byte("2"), "u.a.3": []byte("4")}
	get := func(subject string) ([]byte, error) {
		if subject == "u.slow.0" {
			return nil, nats.ErrTimeout
		}
		return stored[subject], nil
	}
	for _, tt := range []struct {
		header, want string
		whole        bool
		err          error
	}{
		{"", "0", true, nil},
		{"a 2", "012", true, nil},
		{"a 4", "012", false, nil},
		{"b 1", "0", false, nil},
		{"slow 1", "", false, nats.ErrTimeout},
	} {
		buffer := []byte("0xx")
		got, whole, err := Of(nats.Header{"Usher-Parts": {tt.header}}).Join("u", buffer[:1], get)
		if string(got) != tt.want || whole != tt.whole || !errors.Is(err, tt.err) {
			t.Errorf("%q: got %q, %v, %v; want %q, %v, %v", tt.header, got, whole, err, tt.want, tt.whole, tt.err)
		}
		if string(buffer) != "0xx" {
			t.Errorf("%q: got the buffer %q, want it unchanged", tt.header, buffer)
		}
	}
}
