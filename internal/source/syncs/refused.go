package syncs

import (
	"context"
	"encoding/json"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// SubjectRefused is where a sync learns whose traits its updates would have taken over their limit. That depends on
// the traits from other sources, so only a node knows it.
const SubjectRefused = subject.ImportPrefix + "refused"

const (
	// RefusedTimeout bounds a node's wait until the logs are evaluated.
	RefusedTimeout = 10 * time.Second
	// refusedMax bounds the users of a response, so that it fits into a message.
	refusedMax = 20_000
)

// RefusedRequest is a request on [SubjectRefused].
type RefusedRequest struct {
	// After is the Last of an earlier response. Without it, the response has only that field.
	After *uint64 `json:"after,omitempty"`
}

// Refused is its response.
type Refused struct {
	Last  uint64   `json:"last,omitempty"`  // the last sequence of the stream REJECTED
	Users []uint64 `json:"users,omitempty"` // by [UserHash], so that a producer learns no id
}

// UserHash returns what stands for a key in [Refused].
func UserHash(key []byte) uint64 { return xxhash.Sum64(key) }

// Add adds the user of a message that was rejected as too large, if a sync may have sent it as a good row.
func (r *Refused) Add(payload []byte) {
	var call struct{ Type string }
	u, err := rules.SkimTraits(payload, membership.JSON, new(rules.Event))
	isUpdate := err == nil && json.Unmarshal(payload, &call) == nil && call.Type == ""
	if isUpdate && u.Oversize == nil && len(r.Users) < refusedMax {
		r.Users = append(r.Users, UserHash([]byte(u.Key)))
	}
}

// AskRefused sends a request on [SubjectRefused]. It returns nil if no node can tell.
func AskRefused(ctx context.Context, nc *nats.Conn, r RefusedRequest) *Refused {
	timeout := RefusedTimeout + time.Second
	if r.After == nil {
		timeout = 2 * time.Second // a server whose permissions lack the subject does not respond
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, _ := json.Marshal(r) // a number always encodes
	m, err := natslink.Request(ctx, nc, SubjectRefused, request)
	refused := new(Refused)
	if err != nil || m.Header.Get(micro.ErrorCodeHeader) != "" || json.Unmarshal(m.Data, refused) != nil {
		return nil
	}
	return refused
}
