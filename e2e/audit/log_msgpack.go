package audit

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/usher-audiences/usher/rules/membership"
)

// SetHeaders sets a message's encoding and publish id. legacy says that it was stored before the upgrade to
// evaluation 20.
func (m *Message) SetHeaders(get func(name string) string, legacy bool) {
	if legacy {
		if strings.HasPrefix(get("Content-Type"), "application/msgpack") {
			m.Encoding = membership.LegacyMessagePack
		}
		return
	}
	m.PublishID = get("Nats-Msg-Id")
	if len(m.Payload) > 0 && beginsMap(m.Payload[0]) {
		m.Encoding = membership.MessagePack
	}
}

func beginsMap(c byte) bool { return c>>4 == 0x8 || c == 0xde || c == 0xdf }

// undefined is JavaScript's undefined.
type undefined struct{}

func fromMessagePack(payload []byte, legacy bool) (doc any, err error) {
	r := bytes.NewReader(payload)
	d := msgpack.NewDecoder(r)
	d.UseLooseInterfaceDecoding(true)
	if legacy {
		doc, err = d.DecodeInterface()
	} else {
		doc, err = unpack(d)
	}
	if err != nil || r.Len() > 0 {
		return nil, rejection(membership.ReasonNotJSON)
	}
	return doc, nil
}

// unpack decodes one value.
func unpack(d *msgpack.Decoder) (any, error) {
	switch c, err := d.PeekCode(); {
	case err != nil:
		return nil, err
	case beginsMap(c):
		return unpackMap(d)
	case msgpcode.IsFixedArray(c), c == msgpcode.Array16, c == msgpcode.Array32:
		return unpackList(d)
	case c == msgpcode.Float:
		f, err := d.DecodeFloat32()
		if err != nil || math.Mod(float64(f), 1) == 0 {
			return float64(f), err
		}
		return strconv.ParseFloat(fmt.Sprint(f), 64)
	case c == msgpcode.FixExt1:
		if raw, err := d.DecodeRaw(); err != nil || raw[1] != 0 || raw[2] != 0 {
			return nil, rejection(membership.ReasonNotJSON)
		}
		return undefined{}, nil
	}
	return d.DecodeInterfaceLoose()
}

func unpackMap(d *msgpack.Decoder) (any, error) {
	out := map[string]any{}
	n, err := d.DecodeMapLen()
	for ; n > 0 && err == nil; n-- {
		var name, value any
		if name, err = unpack(d); err != nil {
			return nil, err
		}
		switch name.(type) {
		case string, int64, uint64, float64:
		default:
			return nil, rejection(membership.ReasonNotJSON)
		}
		value, err = unpack(d)
		if value != (undefined{}) {
			out[fmt.Sprint(name)] = value
		}
	}
	return out, err
}

func unpackList(d *msgpack.Decoder) (any, error) {
	out := []any{}
	n, err := d.DecodeArrayLen()
	for ; n > 0 && err == nil; n-- {
		var item any
		item, err = unpack(d)
		if item == (undefined{}) {
			item = nil
		}
		out = append(out, item)
	}
	return out, err
}
