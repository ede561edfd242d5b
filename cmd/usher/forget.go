package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/membership"
)

type forgetFlags struct {
	access
	ids    string
	linked bool
	asJSON bool
}

func newForget(con *console) *cobra.Command {
	var flags forgetFlags
	cmd := &cobra.Command{
		Use:   "forget [KEY...]",
		Short: "Erase users",
		Long: `Erase the events, traits, state and memberships of each KEY, permanently. No
transition is published, and pending webhook deliveries are cancelled.

Each KEY goes on the erasure list as a keyed hash, also one that is unknown.
Messages dated before the erasure are then dropped. Trait updates are dropped
until the user is active again, or until ` + "`usher erasures lift KEY`" + `.

Ids that were merged into KEY keep their events and name KEY. --linked erases
them too; for a shared device that includes the events of everyone who used it.
It reads every snapshot, so give many ids in one call. Activity of KEY that was
merged into another user belongs to that user and stays.

Unreadable messages in KEY's partition are deleted too, since they may be KEY's.
Earlier copies of the state leave the disk shortly afterwards. Older backups
keep everything. If the command fails or is interrupted, run it again.
docs/privacy.md has the whole procedure.`,
		Example: `  usher forget u_42 --linked
  usher forget --ids requests.txt --linked --json`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := userKeys(con, args, flags.ids)
			if err != nil {
				return err
			}
			return flags.explain(forget(cmd.Context(), con, flags, keys))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().StringVar(&flags.ids, "ids", "", "read ids from `FILE`, one per line; - is standard input")
	cmd.Flags().BoolVar(&flags.linked, "linked", false, "also erase the ids that were merged into these users")
	cmd.Flags().BoolVar(&flags.asJSON, "json", false, "write one JSON object per id: key, found, linked")
	return cmd
}

func forget(ctx context.Context, con *console, flags forgetFlags, keys []membership.UserKey) error {
	nc, err := flags.conn()
	if err != nil {
		return err
	}
	defer nc.Close()
	e := &eraser{con: con, nc: nc, asJSON: flags.asJSON, shown: time.Now()}
	var remarks []string
	if len(keys) == 1 {
		remarks = whatStays(ctx, e.nc, keys[0], flags)
	}
	// The named users first: when they are erased, every link that they gave is stored.
	if err := e.erase(ctx, keys); err != nil {
		return err
	}
	if flags.linked {
		if err := e.eraseLinked(ctx, flags.access, keys); err != nil {
			return err
		}
	}
	for _, remark := range remarks {
		con.say("%s", remark)
	}
	if e.done > 1 {
		con.say("%s: %d erased, %d unknown", count(e.done, "id"), e.done-e.unknown, e.unknown)
	}
	return nil
}

// whatStays says what the erasure of a key will not reach. A key that is still being erased
// does not answer, and gets no remark.
func whatStays(ctx context.Context, nc *nats.Conn, key membership.UserKey, flags forgetFlags) (remarks []string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	user, err := node.Inspect(ctx, nc, key)
	if err != nil {
		return nil
	}
	name := oneLine(string(key))
	if len(user.Linked) > 0 && !flags.linked {
		remarks = append(remarks, fmt.Sprintf("the merged ids %s keep their events and name %s; repeat the command with --linked to erase them", keyList(user.Linked), name))
	}
	if user.SignedInAs != "" {
		remarks = append(remarks, fmt.Sprintf("the history of %s that was merged into %s belongs to that user and was not erased", name, oneLine(string(user.SignedInAs))))
	}
	return remarks
}

// partitionsAtOnce is how many partitions erase at the same time.
const partitionsAtOnce = 4

// eraser erases keys in batches, and reports the result of each key and the progress.
type eraser struct {
	con    *console
	nc     *nats.Conn
	asJSON bool
	linked bool // the keys at hand were found by --linked

	mu                   sync.Mutex
	total, done, unknown int
	shown                time.Time // when progress was last reported
}

// erasedID is one line of --json.
type erasedID struct {
	Key    membership.UserKey `json:"key"`
	Found  bool               `json:"found"`
	Linked bool               `json:"linked,omitempty"`
}

// byPartition returns the keys of each partition.
func (e *eraser) byPartition(ctx context.Context, keys []membership.UserKey) ([][]membership.UserKey, error) {
	if len(keys) <= 1 {
		return [][]membership.UserKey{keys}, nil
	}
	status, err := node.Status(ctx, e.nc)
	if err != nil {
		return nil, err
	}
	groups := make([][]membership.UserKey, len(status.Partitions))
	for _, key := range keys {
		token, err := subject.Encode(string(key))
		if err != nil {
			return nil, err
		}
		p := subject.Partition(token, len(groups))
		groups[p] = append(groups[p], key)
	}
	return groups, nil
}

func (e *eraser) erase(ctx context.Context, keys []membership.UserKey) error {
	groups, err := e.byPartition(ctx, keys)
	if err != nil {
		return err
	}
	e.total += len(keys)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	free := make(chan struct{}, partitionsAtOnce)
	var all sync.WaitGroup
	for _, group := range groups {
		free <- struct{}{}
		all.Go(func() {
			defer func() { <-free }()
			for batch := range slices.Chunk(group, node.EraseBatchMax) {
				if err := e.eraseBatch(ctx, batch); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	all.Wait()
	if ctx.Err() != nil {
		e.con.say("%d of %d ids are done; run the command again to finish", e.done, e.total)
	}
	return context.Cause(ctx)
}

func (e *eraser) eraseBatch(ctx context.Context, batch []membership.UserKey) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	result, err := node.Erase(ctx, e.nc, batch, func(now node.ErasureProgress) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.progress("%d of %d ids done; current batch: %s deleted, %d more found", e.done, e.total, count(now.Deleted, "message"), now.Left)
	})
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.done, e.unknown = e.done+len(batch), e.unknown+len(result.Unknown)
	for _, key := range batch {
		switch found := !slices.Contains(result.Unknown, key); {
		case e.asJSON:
			if err := e.con.object(erasedID{key, found, e.linked}); err != nil {
				return err
			}
		case found:
			e.con.say("erased the events, state and memberships of %s", oneLine(string(key)))
		default:
			e.con.say("%s is unknown: nothing is stored under this id; it is on the erasure list", oneLine(string(key)))
		}
	}
	return nil
}

// progress prints a line, unless one was printed recently.
func (e *eraser) progress(format string, args ...any) {
	if time.Since(e.shown) >= plainInterval {
		e.shown = time.Now()
		e.con.say(format, args...)
	}
}
