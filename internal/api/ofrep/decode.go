package ofrep

import (
	"bytes"
	"encoding/json"
	"sync/atomic"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/rules/membership"
)

// Decoder decodes the [Flags] that nodes send. Their names are most of each response and seldom change, so it
// reuses the last ones while their JSON is the same. It is safe for concurrent use.
type Decoder struct {
	last atomic.Pointer[decodedNames]
}

type decodedNames struct {
	data  []byte
	names Names
}

// Decode returns the flags in a response. Their names are shared, and must not be changed.
func (d *Decoder) Decode(data []byte) (*Flags, error) {
	var parts struct {
		Profile  jsontext.Value           `json:"profile"`
		Names    jsontext.Value           `json:"names"`
		Rollouts []membership.AudienceKey `json:"rollouts"`
	}
	if err := jsonv2.Unmarshal(data, &parts); err != nil {
		return nil, err
	}
	last := d.last.Load()
	if last == nil || !bytes.Equal(last.data, parts.Names) {
		last = &decodedNames{data: parts.Names}
		if err := json.Unmarshal(last.data, &last.names); err != nil {
			return nil, err
		}
		d.last.Store(last)
	}
	flags := &Flags{Names: last.names, Rollouts: parts.Rollouts}
	if err := json.Unmarshal(parts.Profile, &flags.Profile); err != nil {
		return nil, err
	}
	return flags, nil
}
