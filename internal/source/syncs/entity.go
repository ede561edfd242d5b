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
)

// SubjectEntity is where a sync asks whether an entity is declared. Producers cannot read definitions.
const SubjectEntity = subject.ImportPrefix + "entity"

// EntityTimeout bounds a node's wait until every partition knows the entity.
const EntityTimeout = 10 * time.Second

// EntityRequest is a request on [SubjectEntity].
type EntityRequest struct {
	Name string `json:"name"`
}

// AwaitEntity returns nil once every partition knows an entity. Before that, each row would create a user.
func AwaitEntity(ctx context.Context, nc *nats.Conn, name string) error {
	ctx, cancel := context.WithTimeout(ctx, EntityTimeout+time.Second)
	defer cancel()
	request, _ := json.Marshal(EntityRequest{name}) // text always encodes
	m, err := nc.RequestWithContext(ctx, SubjectEntity, request)
	switch {
	case err != nil:
		return fmt.Errorf("ask a node whether the entity %s is declared: %w", name, err)
	case m.Header.Get(micro.ErrorCodeHeader) != "":
		return errors.New(m.Header.Get(micro.ErrorHeader))
	}
	return nil
}
