package bus

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
)

const checkExpiry = "expiry"

// cleaningLateMax is how long a cleaning may be overdue without a finding. It exceeds the interval of the boundaries.
const cleaningLateMax = 2 * ownerPauseMax

// lateShards names the snapshot shards whose cleanings lag.
type lateShards struct {
	overdue []string
	// unbegun have old records, but no boundary. That is also so in the first hour after an upgrade.
	unbegun []string
}

// cleanings reports the shards that are not cleaned. Nothing else shows that until the servers are full.
func (e *examination) cleanings(ctx context.Context) {
	const (
		effect = ", so expired users and exits are not deleted"
		remedy = `a node begins an hour after its start; if one has run for longer, look for "remove expired users" in the log of partition 0's owner`
	)
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	var late lateShards
	conn, err := Connect(ctx, e.cfg)
	if err == nil {
		defer conn.Close()
		late, err = conn.findLateShards(ctx, &e.inst)
	}
	if err != nil {
		e.add(Note, checkExpiry, "", "not checked: "+err.Error(), natsconf.ReadRemedy(err))
		return
	}
	if len(late.overdue) > 0 {
		e.add(Warning, checkExpiry, "", fmt.Sprintf("the cleaning of %s is more than two days late%s", strings.Join(late.overdue, ", "), effect), remedy)
	}
	if len(late.unbegun) > 0 {
		e.add(Note, checkExpiry, "", fmt.Sprintf("no cleaning of %s is scheduled yet%s", strings.Join(late.unbegun, ", "), effect), remedy)
	}
}

func (c *Conn) findLateShards(ctx context.Context, inst *Installation) (late lateShards, err error) {
	manifest, err := c.Definitions().Manifest(ctx)
	if err != nil {
		return late, err
	}
	retention, _, err := c.Retention(ctx)
	if err != nil {
		return late, err
	}
	cycle := cycleOf(inst, &manifest, cmp.Or(retention.ForgetExits, forgetExitsDefault))
	limit := c.Now().Add(-cycle - cleaningLateMax)
	layout := inst.Snapshots()
	for shard, stream := range layout.Streams() {
		stored, err := c.client.Get(ctx, stream, jsclient.Query{Last: cleaningSubject(layout, shard)})
		if err != nil {
			return late, err
		}
		if stored != nil {
			if record := decodeCleaningRecord(stored.Data, stored.Seq); record.waitsSince().Before(limit) {
				late.overdue = append(late.overdue, stream)
			}
			continue
		}
		first, err := c.client.Get(ctx, stream, jsclient.Query{Seq: 1, Next: ">"})
		if err != nil {
			return late, err
		}
		if first != nil && first.Time.Before(limit) {
			late.unbegun = append(late.unbegun, stream)
		}
	}
	return late, nil
}

// waitsSince returns the time of the oldest boundary that no cleaning has passed or, without one, of the last.
func (r *cleaningRecord) waitsSince() time.Time {
	if len(r.Boundaries) == 0 {
		return r.Cleaned
	}
	return r.Boundaries[0].Time
}
