package servers

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
)

// Message is one message of the client protocol on its way through a Proxy:
// a published or delivered one, or a line such as PING.
type Message struct {
	Op      string // MSG, HMSG, PUB, HPUB, PING, INFO ...
	Subject string // empty for a line
	Payload []byte // with its headers

	raw []byte
}

// lineMax is the longest line: INFO and CONNECT are a few kilobytes.
const lineMax = 1 << 20

// readMessage reads one message, whole.
func readMessage(r *bufio.Reader) (*Message, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		line = append(line, part...)
		if err == nil {
			break
		}
		if !errors.Is(err, bufio.ErrBufferFull) || len(line) > lineMax {
			return nil, err
		}
	}
	fields := bytes.Fields(line)
	m := &Message{raw: line}
	if len(fields) == 0 {
		return m, nil
	}
	m.Op = string(bytes.ToUpper(fields[0]))
	switch m.Op {
	case "MSG", "HMSG", "PUB", "HPUB":
	default:
		return m, nil
	}
	size, err := strconv.Atoi(string(fields[len(fields)-1]))
	if err != nil || len(fields) < 3 {
		return nil, fmt.Errorf("not a message: %q", line)
	}
	m.Subject = string(fields[1])
	head := len(line)
	m.raw = slices.Grow(line, size+len("\r\n"))[:head+size+len("\r\n")]
	_, err = io.ReadFull(r, m.raw[head:])
	m.Payload = m.raw[head : head+size]
	return m, err
}

// IsAck reports whether the message is a stream's acknowledgement of a
// published message.
func (m *Message) IsAck() bool {
	return m.Op == "MSG" && bytes.HasPrefix(m.Payload, []byte(`{"stream":`)) && bytes.Contains(m.Payload, []byte(`"seq":`))
}

// Acks returns a [Fault].Lose for the downstream direction that drops each acknowledgement with a
// probability.
func Acks(r *rand.Rand, probability float64) func(*Message) bool {
	var mu sync.Mutex
	return func(m *Message) bool {
		mu.Lock()
		defer mu.Unlock()
		return m.IsAck() && r.Float64() < probability
	}
}
