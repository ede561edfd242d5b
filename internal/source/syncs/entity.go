package syncs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// SubjectEntity is where a sync asks whether an entity is declared. Producers cannot read definitions.
const SubjectEntity = subject.ImportPrefix + "entity"

// EntityTimeout bounds a node's wait until every partition knows the entity.
const EntityTimeout = 10 * time.Second

// EntityRequest is a request on [SubjectEntity].
type EntityRequest struct {
	Owned bool   `json:"owned,omitempty"` // set in the response
	Name  string `json:"name"`
}

// AwaitEntity returns nil once every partition knows an entity. Before that, each row would create a user. owner is the
// sync's owner column.
func AwaitEntity(ctx context.Context, nc *nats.Conn, name, owner string, warn func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, EntityTimeout+time.Second)
	defer cancel()
	request, _ := json.Marshal(EntityRequest{Name: name}) // text always encodes
	m, err := natslink.Request(ctx, nc, SubjectEntity, request)
	switch {
	case err != nil:
		return fmt.Errorf("ask a node whether the entity %s is declared: %w", name, err)
	case m.Header.Get(micro.ErrorCodeHeader) != "":
		return errors.New(m.Header.Get(micro.ErrorHeader))
	}
	var entity EntityRequest
	if err := json.Unmarshal(m.Data, &entity); err != nil {
		return err
	}
	if !entity.Owned && owner != "" {
		return fmt.Errorf("the entity %s is shared, so it has no owner", name)
	}
	if entity.Owned && owner == "" {
		warn("rows of " + name + " that no event has claimed get no message, and outlive their customer's erasure: name the column with the user id as the owner (--owner)")
	}
	return nil
}
