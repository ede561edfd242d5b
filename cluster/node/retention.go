package node

import (
	"cmp"
	"context"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// wantedInstallation returns the configured installation, with the retention of anonymous visitors
// that a new one gets. The default grows with a long retention of the logs.
func (c *Config) wantedInstallation() bus.Installation {
	want := c.Installation
	shortest := cmp.Or(c.Retention.Keep, bus.KeepDefault) + 48*time.Hour
	want.ForgetAnonymous = cmp.Or(c.forgetAnonymous(), want.ForgetAnonymous)
	if want.ForgetAnonymous == 0 && !want.Recreate {
		want.ForgetAnonymous = max(rules.ForgetAnonymousDefault, audience.Millis(shortest.Milliseconds()))
	}
	return want
}

func (c *Config) forgetAnonymous() audience.Millis {
	return audience.Millis(c.ForgetAnonymous.Milliseconds())
}

// settleForgetAnonymous stores the configured retention of anonymous visitors if it differs from
// the installation's. Without one, it checks the installation's against the retention of the logs.
func (n *Node) settleForgetAnonymous(ctx context.Context) error {
	if n.config.ForgetAnonymous == 0 {
		manifest, err := n.conn.Definitions().Manifest(ctx)
		if err != nil {
			return err
		}
		return n.config.Retention.CheckAnonymous(manifest.ForgetAnonymous)
	}
	retention := max(n.config.forgetAnonymous(), 0)
	change, err := n.Control().SetForgetAnonymous(ctx, control.Actor{Name: n.config.Name, Kind: "node", Via: control.ViaServe}, retention)
	if err == nil && !change.Empty() {
		n.revision = change.Revision
		n.log.Info("retention of anonymous visitors changed", "retention", retention.String(), "revision", change.Revision)
	}
	return err
}
