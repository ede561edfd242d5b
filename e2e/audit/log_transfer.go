package audit

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/rules/membership"
)

// source identifies a transfer: the message that caused it, and its order among that message's transfers.
type source struct {
	partition int
	position  membership.Position
}

// head is a transfer's header.
type head struct {
	to, from membership.UserKey
	along    link
	response bool
	kind     int
	writers  []uint64       // of a copy: the hashes of the keys under which its sender lists the entity; of an erasure, likewise
	contact  map[string]any // of a copy
}

// responseKind is the second field of a transfer that is a response.
const responseKind = 3

// sourceOf decodes a transfer message's source and header. The auditor derives the content independently.
func sourceOf(m *Message) (from source, h head, err error) {
	d := msgpack.NewDecoder(bytes.NewReader(m.Payload))
	d.UseLooseInterfaceDecoding(true)
	doc, err := d.DecodeInterface()
	fields, _ := doc.([]any)
	if err != nil || len(fields) != 5 {
		return source{}, head{}, fmt.Errorf("transfer %d: %d fields, want 5: %w", m.Seq, len(fields), err)
	}
	var numbers [4]int64
	for i := range numbers {
		switch n := fields[i].(type) {
		case int64:
			numbers[i] = n
		case uint64:
			numbers[i] = int64(n)
		default:
			return source{}, head{}, fmt.Errorf("transfer %d: field %d is %v", m.Seq, i, n)
		}
	}
	payload, _ := fields[4].(string) // read loosely
	h, err = decodeHead(payload)
	return source{
		partition: int(numbers[0]),
		position:  membership.Position{At: numbers[1], Seq: uint64(numbers[2]), Order: int(numbers[3])},
	}, h, err
}

// decodeHead reads the kind, the recipient, the sender, and the link: fields 2 to 7.
func decodeHead(payload string) (h head, err error) {
	d := msgpack.NewDecoder(strings.NewReader(payload))
	_, err = d.DecodeArrayLen()
	var name, giver, user string
	var kind int
	var along link
	for field := 1; field <= 7 && err == nil; field++ {
		switch field {
		case 2:
			kind, err = d.DecodeInt()
		case 3:
			name, err = d.DecodeString()
		case 4:
			giver, err = d.DecodeString()
		case 5:
			user, err = d.DecodeString()
		case 6:
			along.at, err = d.DecodeInt64()
		case 7:
			along.rank, err = d.DecodeInt64()
		default:
			err = d.Skip()
		}
	}
	var writers []uint64
	var contact map[string]any
	if kind == erasureKind || kind == ownedKind {
		along.to = membership.UserKey(user)
	}
	if (kind == copyKind || kind == erasureKind) && err == nil {
		var fields []msgpack.RawMessage
		if err = msgpack.Unmarshal([]byte(payload), &fields); err == nil {
			err = msgpack.Unmarshal(fields[len(fields)-3], &writers)
		}
		if err == nil && kind == copyKind {
			contact, err = decodeContact(fields[len(fields)-1])
		}
	}
	if err != nil {
		return head{}, fmt.Errorf("whose transfer it is: %w", err)
	}
	return head{membership.UserKey(name), membership.UserKey(giver), along, kind == responseKind, kind, writers, contact}, nil
}
