package node

import (
	"encoding/json"

	"github.com/usher-audiences/usher/internal/api"
)

// ignoredKey warns if a members request has a key but gets a page or counts, as happens
// when the caller's variable for the key or the audience is unset.
func ignoredKey(body []byte) []api.Warning {
	var r struct {
		Audience string          `json:"audience"`
		Key      json.RawMessage `json:"key"`
	}
	if json.Unmarshal(body, &r) != nil || r.Key == nil {
		return nil
	}
	if key := string(r.Key); r.Audience != "" && key != `""` && key != "null" {
		return nil
	}
	return []api.Warning{{Code: api.CodeIgnoredField, Field: "key", Message: "key was ignored: to check a membership, send a non-empty audience and key"}}
}
