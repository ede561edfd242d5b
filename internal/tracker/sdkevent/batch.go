package sdkevent

import (
	"bytes"
	"errors"
	"io"
)

// BatchMax is the maximum number of events in one request. SDKs send at most 250
// by default, and Segment's webhook destination at most 4,000.
const BatchMax = 10_000

// CopiesMax bounds the total [CopySize] of what a request has once and each of its events gets a copy of.
const CopiesMax = 16 << 20

// CopySize returns what a copy of some JSON counts for. Many small values take longer to read than a large one.
func CopySize(text []byte) int {
	const valueSize = 32
	return len(text) + valueSize*bytes.Count(text, []byte(","))
}

var (
	// ErrCopies is returned for a body that exceeds [CopiesMax].
	ErrCopies = errors.New("copying the batch's context to each event would add over 16 MiB: send smaller batches")
	// ErrNotJSON is returned for a body that is neither a JSON object nor an array.
	ErrNotJSON = errors.New("the request body is not a valid JSON object or array")
	// ErrTooMany is returned for a body with more than [BatchMax] events.
	ErrTooMany = errors.New("the request has too many events: the limit is 10,000")
)

// Batch is the body of a request. Its events share memory with that body.
type Batch struct {
	Events   []Event
	WriteKey string // "" if the body has none
}

// ParseBatch reads a single event, an object with a "batch" array, or a bare
// array of events. An invalid event does not fail its batch.
func ParseBatch(body []byte) (*Batch, error) {
	b, err := scanBatch(body, body)
	if errors.Is(err, ErrNotJSON) {
		return scanBatch(finite(body), body)
	}
	return b, err
}

func scanBatch(text, body []byte) (*Batch, error) {
	var s scanner
	s.reset(text, body)
	var b Batch
	var top Event
	batched := false
	events := func() error {
		if !batched { // an estimate, because events are large to copy
			b.Events = make([]Event, 0, min(bytes.Count(body, []byte("messageId")), BatchMax))
		}
		batched = true
		return s.array(func() error { return b.scanEvent(&s) })
	}
	var err error
	if s.d.PeekKind() == '[' {
		err = events()
	} else {
		err = s.object(func(name []byte) error {
			if string(name) == "batch" && s.d.PeekKind() == '[' {
				return events()
			}
			unread, err := top.scanMember(&s, name)
			if string(name) == "writeKey" {
				b.WriteKey, _ = textOf(unread)
			}
			return err
		})
	}
	if errors.Is(err, ErrTooMany) {
		return nil, err
	}
	if _, end := s.d.ReadToken(); err != nil || !errors.Is(end, io.EOF) {
		return nil, ErrNotJSON
	}
	if !batched {
		b.Events = []Event{top}
		return &b, nil
	}
	if copies := len(b.Events) - 1; copies > 0 && CopySize(top.context.text)+CopySize(top.sentAt) > CopiesMax/copies {
		return nil, ErrCopies
	}
	var shared *editable
	if !top.context.isAbsent() {
		shared = new(top.context)
	}
	for i := range b.Events {
		e := &b.Events[i]
		e.batchContext = shared
		if e.sentAt == nil {
			e.sentAt = top.sentAt
		}
	}
	return &b, nil
}

// scanEvent reads the next event of a batch.
func (b *Batch) scanEvent(s *scanner) error {
	if len(b.Events) == BatchMax {
		return ErrTooMany
	}
	b.Events = append(b.Events, Event{})
	e := &b.Events[len(b.Events)-1]
	if s.d.PeekKind() != '{' {
		var err error
		e.notObject, err = s.value()
		return err
	}
	return e.scanMembers(s)
}
