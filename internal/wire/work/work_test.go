package work

import (
	"errors"
	"testing"
	"time"
)

func TestParseAck(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		body, kind string
		delay      time.Duration
	}{
		{"+ACK", Ack, 0},
		{"+WPI\r\n", InProgress, 0},
		{"-NAK", Nak, 0},
		{`-NAK {"delay": 2000000000}`, Nak, 2 * time.Second},
		{"+TERM no such user", Term, 0},
		{"", Ack, 0},
		{"ACK", "", 0},
		{"+ACKS", "", 0},
		{"+ACK {}", "", 0},
		{"-NAK soon", "", 0},
		{`-NAK {"delay": -1}`, "", 0},
	} {
		kind, delay, err := ParseAck([]byte(c.body))
		if kind != c.kind || delay != c.delay || errors.Is(err, ErrAck) != (c.kind == "") {
			t.Errorf("%q: got %q, %v, %v, want %q, %v", c.body, kind, delay, err, c.kind, c.delay)
		}
	}
}
