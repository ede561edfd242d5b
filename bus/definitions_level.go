package bus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
)

// A revision stores its level as [Manifest.Evaluation], and the head record has the highest one. An older release
// accepts at most its own level in both. So it runs beside this build until the installation is finalized, and
// refuses it afterwards.

// evaluationMax is the highest evaluation of a manifest or head record that this build reads.
const evaluationMax = max(int(level.Newest), rules.EvaluationVersion)

// ErrOlderNodes is returned when nodes run that do not support the newest level.
var ErrOlderNodes = errors.New("nodes of an older release are running")

// Level returns the revision's level.
func (m *Manifest) Level() level.Level { return level.Of(m.Evaluation) }

// Level returns the level of the newest revision. It never falls, except by a restore.
func (d *Definitions) Level(ctx context.Context) (level.Level, error) {
	head, err := d.head(ctx)
	if err != nil {
		return 0, err
	}
	if head.isNew() {
		return level.Newest, nil
	}
	return level.Of(head.evaluation), nil
}

// Finalize stores the newest definitions at this build's level. The change is empty if they already have it.
// If the error wraps [ErrOlderNodes], nothing was stored.
//
// An older node can join between the check and the write, so call [Definitions.CheckNodes] afterwards. A node that
// registers later than that finds the new level, and does not start.
func (d *Definitions) Finalize(ctx context.Context) (Change, error) {
	return d.change(ctx, ApplyOptions{}, func(set *definitionSet) error {
		if set.level() == level.Newest {
			return nil
		}
		set.evaluation = evaluationMax
		return d.CheckNodes(ctx)
	})
}

// CheckNodes returns an error that wraps [ErrOlderNodes] and names them, unless every node supports the newest level.
func (d *Definitions) CheckNodes(ctx context.Context) error {
	older, err := d.conn.nodesBelow(ctx, level.Newest)
	if err != nil || len(older) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", ErrOlderNodes, strings.Join(older, ", "))
}

// nodesBelow returns the sorted names of the nodes that do not support a level. It reads their records,
// because a status that an older node has gathered lacks the others' levels.
func (c *Conn) nodesBelow(ctx context.Context, at level.Level) ([]string, error) {
	if at == level.Base { // the records of 0.8.0 name no level
		return nil, nil
	}
	// Each heartbeat moves a record to the stream's end. Reading in that order might never finish, so list them first.
	stream, err := c.js.Stream(ctx, bucketStream(subject.BucketMembers))
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", notInstalled(err))
	}
	prefix := bucketSubject(subject.BucketMembers, "")
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(prefix+">"))
	if err == nil && leaderless(info) { // a replica may lag
		err = nats.ErrNoResponders
	}
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	var older []string
	for stored := range info.State.Subjects {
		node, _, err := readJSON[nodeLevel](ctx, c, subject.BucketMembers, strings.TrimPrefix(stored, prefix))
		if err != nil {
			return nil, fmt.Errorf("read a node's record: %w", err)
		}
		if node.Name != "" && node.MaxLevel < at { // a deleted or expired record is empty
			older = append(older, node.Name)
		}
	}
	slices.Sort(older)
	return older, nil
}

// nodeLevel holds the fields of a cluster.Peer that say what the node supports.
type nodeLevel struct {
	Name     string      `json:"name"`
	MaxLevel level.Level `json:"maxLevel"`
}
