// Package erasure erases users through the running nodes, and records that in the audit
// log. A record has the number of ids, never an id.
package erasure

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

// partitionsAtOnce is how many partitions erase at the same time. Each group of them causes a search of the other
// logs, for its users' entities.
const partitionsAtOnce = 64

// Request names the users to erase. Its functions may be nil, and are never called concurrently.
type Request struct {
	Keys []membership.UserKey
	// Entities are erased first, so that each is found, although one of Keys may own it.
	Entities []membership.UserKey
	// Linked also erases the ids that were merged into Keys.
	Linked bool
	// Each receives the result of each id. Its error ends the erasure.
	Each func(Result) error
	// Progress receives frequent status lines.
	Progress func(status string)
}

// Result is the outcome for one id.
type Result struct {
	Key      membership.UserKey   `json:"key"`
	Found    bool                 `json:"found" doc:"Something was stored under the id. It is on the erasure list either way."`
	Linked   bool                 `json:"linked,omitempty" doc:"The id was not named, but merged into one that was."`
	Entities []membership.UserKey `json:"entities,omitempty" doc:"The owned entities that were erased with the id. A request with thousands may not name all."`
	Spared   []membership.UserKey `json:"spared,omitempty" doc:"The merged id's entities that stay, because a sign-in had given them to another user."`
}

// Summary counts ids. Total is larger than Done if the erasure was interrupted.
type Summary struct{ Total, Done, Unknown, Linked int }

// Erase erases users, however long that takes. It is idempotent: after an error, repeat it.
func Erase(ctx context.Context, svc *control.Service, actor control.Actor, r *Request) (Summary, error) {
	partitions, err := prepare(ctx, svc, slices.Concat(r.Keys, r.Entities))
	if err != nil {
		return Summary{}, err
	}
	e := &eraser{request: r, conn: svc.Conn(), nc: svc.Conn().NATS(), partitions: partitions}
	e.named, e.spared = make(map[membership.UserKey]bool), make(map[membership.UserKey][]membership.UserKey)
	entry := control.ErasureEntry(len(r.Keys) + len(r.Entities))
	err = svc.Audited(ctx, actor, entry, func() error {
		ctx := control.WithRecorded(ctx)
		for _, entity := range r.Entities {
			e.named[entity] = true
		}
		err := e.erase(ctx, r.Entities, false)
		if err == nil {
			// The named users before the merged ids: when they are erased, every link that they gave is stored.
			err = e.erase(ctx, r.Keys, false)
		}
		if err == nil && r.Linked && len(r.Keys) > 0 {
			err = e.eraseLinked(ctx, r.Keys)
		}
		entry.Detail += fmt.Sprintf(", %d linked, %d erased, %d unknown", e.Linked, e.Done-e.Unknown, e.Unknown)
		return err
	})
	return e.Summary, err
}

// Lift accepts trait updates for erased users again. It tells each whether they were blocked.
func Lift(ctx context.Context, svc *control.Service, actor control.Actor, keys []membership.UserKey, each func(key membership.UserKey, lifted bool)) error {
	if _, err := prepare(ctx, svc, keys); err != nil {
		return err
	}
	entry := control.LiftEntry(len(keys))
	return svc.Audited(ctx, actor, entry, func() error {
		count := 0
		for _, key := range keys {
			lifted, err := node.Lift(control.WithRecorded(ctx), svc.Conn().NATS(), key)
			if err != nil {
				return err
			}
			each(key, lifted)
			if lifted {
				count++
			}
		}
		if count == 0 {
			return control.ErrUnchanged
		}
		*entry = *control.LiftEntry(count)
		return nil
	})
}

// Import adds an exported erasure list to a stopped installation, and returns how many
// users it erased.
func Import(ctx context.Context, svc *control.Service, actor control.Actor, list *bus.Erasures) (erased int, err error) {
	entry := &control.Entry{Action: "erasures.import", Detail: fmt.Sprintf("%d listed", len(list.Erased))}
	err = svc.Audited(ctx, actor, entry, func() error {
		erased, err = svc.Conn().ImportErasures(ctx, list)
		entry.Detail += fmt.Sprintf(", %d erased", erased)
		return err
	})
	return erased, err
}

// prepare checks the keys and that a node answers, and returns the number of partitions.
func prepare(ctx context.Context, svc *control.Service, keys []membership.UserKey) (int, error) {
	if len(keys) == 0 {
		return 0, control.Refusef(control.CodeInvalid, "name at least one key")
	}
	for i, key := range keys {
		if _, err := subject.Encode(string(key)); err != nil {
			return 0, control.Refusef(control.CodeInvalid, "key %d: %w", i+1, err)
		}
	}
	status, err := node.Status(ctx, svc.Conn().NATS())
	if err != nil {
		return 0, err
	}
	return len(status.Partitions), nil
}

// eraser erases keys in batches.
type eraser struct {
	request    *Request
	conn       *bus.Conn
	nc         *nats.Conn
	partitions int
	spared     map[membership.UserKey][]membership.UserKey // entities, by merged id

	mu sync.Mutex // guards the rest, and the request's functions, while batches run
	Summary
	named map[membership.UserKey]bool // the entities that a result has named
}

func (e *eraser) erase(ctx context.Context, keys []membership.UserKey, linked bool) error {
	groups := make([][]membership.UserKey, e.partitions)
	for _, key := range keys {
		token, err := subject.Encode(string(key))
		if err != nil {
			return err
		}
		p := subject.Partition(token, len(groups))
		groups[p] = append(groups[p], key)
	}
	e.Total += len(keys)
	all, running := errgroup.WithContext(ctx)
	all.SetLimit(partitionsAtOnce)
	for _, group := range groups {
		all.Go(func() error {
			for batch := range slices.Chunk(group, node.EraseBatchMax) {
				if err := e.eraseBatch(running, batch, linked); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := all.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

func (e *eraser) eraseBatch(ctx context.Context, batch []membership.UserKey, linked bool) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	result, err := node.Erase(ctx, e.nc, batch, func(now node.ErasureProgress) {
		e.mu.Lock()
		defer e.mu.Unlock()
		if now.Deleted == 0 && now.Left == 0 {
			e.progressf("%d of %d ids done; current batch: searching, or waiting for stored users to be updated (see `usher status`)", e.Done, e.Total)
			return
		}
		e.progressf("%d of %d ids done; current batch: %d messages deleted, %d more found", e.Done, e.Total, now.Deleted, now.Left)
	})
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.Done, e.Unknown = e.Done+len(batch), e.Unknown+len(result.Unknown)
	if e.request.Each == nil {
		return nil
	}
	for _, key := range batch {
		r := Result{Key: key, Found: !slices.Contains(result.Unknown, key), Linked: linked, Spared: e.spared[key]}
		for _, entity := range result.Entities[key] {
			if !e.named[entity] {
				e.named[entity] = true
				r.Entities = append(r.Entities, entity)
			}
		}
		if err := e.request.Each(r); err != nil {
			return err
		}
	}
	return nil
}

func (e *eraser) progressf(format string, args ...any) {
	if e.request.Progress != nil {
		e.request.Progress(fmt.Sprintf(format, args...))
	}
}
