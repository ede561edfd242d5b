package bus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// The name and the retention are not part of [Installation], because an older build drops the fields that it
// does not know when it rewrites that record.
const (
	settingsKind = "settings"
	nameKey      = "name"
	retentionKey = "retention"
)

// ErrOtherInstallation is returned when an installation does not have the expected name.
var ErrOtherInstallation = errors.New("this is another installation")

// CheckName reports whether the installation has a name. The error wraps [ErrOtherInstallation] if that is not
// the expected one, or [ErrNotInstalled].
func (c *Conn) CheckName(ctx context.Context, expected string) (named bool, err error) {
	record, err := c.Records(settingsKind).Get(ctx, nameKey)
	if err == nil && len(record.Data) == 0 {
		err = fmt.Errorf("%w: it has no name; if it is %q, stop all nodes and start one with --installation (docs/scale.md#staging)", ErrOtherInstallation, expected)
	} else if err == nil && string(record.Data) != expected {
		err = fmt.Errorf("%w: its name is %q, not %q; check --nats and the credentials (docs/scale.md#staging)", ErrOtherInstallation, record.Data, expected)
	}
	return len(record.Data) > 0, err
}

// SetName names an installation that has no name, and reports whether it did. Otherwise it checks the name.
func (c *Conn) SetName(ctx context.Context, name string) (stored bool, err error) {
	records := c.Records(settingsKind)
	record, err := records.Get(ctx, nameKey)
	if err == nil && len(record.Data) == 0 {
		if _, err := records.Swap(ctx, nameKey, []byte(name), record.Revision); !errors.Is(err, ErrRecordChanged) {
			return err == nil, err
		}
	}
	_, err = c.CheckName(ctx, name)
	return false, err
}

// retentionRecord has nanoseconds.
type retentionRecord struct {
	Keep        time.Duration `json:"keep"`
	ForgetExits time.Duration `json:"forgetExits"`
}

// Retention returns the installation's Keep and ForgetExits, which are 0 until a node stores them, and the
// revision that [Conn.SwapRetention] expects.
func (c *Conn) Retention(ctx context.Context) (Retention, uint64, error) {
	var stored retentionRecord
	record, err := c.Records(settingsKind).GetJSON(ctx, retentionKey, &stored)
	return Retention{Keep: stored.Keep, ForgetExits: stored.ForgetExits}, record.Revision, err
}

// SwapRetention stores Keep and ForgetExits. The error wraps [ErrRecordChanged] after a concurrent change.
func (c *Conn) SwapRetention(ctx context.Context, r Retention, revision uint64) error {
	_, err := c.Records(settingsKind).SwapJSON(ctx, retentionKey, retentionRecord{r.Keep, r.ForgetExits}, revision)
	return err
}

// LoggedRetentions returns the retention that each log's last change of definitions states, unless that has
// been purged.
func (p *InstallPlan) LoggedRetentions(ctx context.Context) (all []time.Duration, err error) {
	for n := range p.Before.Partitions {
		m, err := p.conn.client.Get(ctx, subject.LogStream(n), jsclient.Query{Last: subject.Log(n, subject.KindRules)})
		if err != nil && !jsclient.IsCode(err, jsclient.CodeNoStream) {
			return nil, fmt.Errorf("read the retention of log %d: %w", n, err)
		}
		if m != nil {
			all = append(all, time.Duration(partition.DecodeReach(m.Data, 0).Keep)*time.Millisecond)
		}
	}
	return all, nil
}
