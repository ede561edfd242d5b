package node

import (
	"cmp"
	"context"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// wantedInstallation returns the configured installation, with the retentions of anonymous visitors
// that a new one gets. The defaults grow with a long retention of the logs.
func (c *Config) wantedInstallation() bus.Installation {
	want := c.Installation
	keep := cmp.Or(c.Retention.Keep, bus.KeepDefault)
	want.ForgetAnonymous = cmp.Or(c.forgetAnonymous(), want.ForgetAnonymous)
	byDefault := want.ForgetAnonymous == 0 && !want.Recreate
	if byDefault {
		shortest := keep + 48*time.Hour
		want.ForgetAnonymous = max(rules.ForgetAnonymousDefault, audience.Millis(shortest.Milliseconds()))
	}
	want.ForgetBlank = c.forgetBlank(byDefault || want.ForgetBlank > 0, keep)
	return want
}

func (c *Config) forgetAnonymous() audience.Millis {
	return audience.Millis(c.ForgetAnonymous.Milliseconds())
}

// forgetBlank returns the retention of blank visitors, or 0, given whether the installation has one and how long it
// keeps its logs. A given ForgetAnonymous applies to every visitor, as it did before there were blank ones.
func (c *Config) forgetBlank(enabled bool, keep time.Duration) audience.Millis {
	if c.ForgetBlank != nil {
		enabled = *c.ForgetBlank
	} else if c.ForgetAnonymous != 0 {
		enabled = false
	}
	if !enabled {
		return 0
	}
	pause := cmp.Or(c.Retention.OwnerPause, 24*time.Hour)
	return audience.Millis((keep + 2*pause).Milliseconds())
}

// settleVisitorRetentions stores a revision if the retentions of anonymous visitors differ from those that follow
// from the configuration and from keep, the retention of the logs.
func (n *Node) settleVisitorRetentions(ctx context.Context, keep time.Duration) error {
	stored, err := n.conn.Definitions().Manifest(ctx)
	if err != nil {
		return err
	}
	anonymous := max(cmp.Or(n.config.forgetAnonymous(), stored.ForgetAnonymous), 0)
	blank := n.config.forgetBlank(stored.ForgetBlank > 0, keep)
	if anonymous == stored.ForgetAnonymous && blank == stored.ForgetBlank {
		return nil
	}
	change, err := n.Control().SetVisitorRetentions(ctx, n.actor(), anonymous, blank)
	if err != nil || change.Empty() {
		return err
	}
	n.revision = change.Revision
	n.log.Info("retention of anonymous visitors changed", "retention", anonymous.String(), "blank", blank.String(), "revision", change.Revision)
	if stored.ForgetBlank > 0 {
		n.warnIfBlankIsOff()
	}
	return nil
}

// warnIfBlankIsOff is for an installation in which blank visitors expire early unless the configuration prevents it.
func (n *Node) warnIfBlankIsOff() {
	if n.config.ForgetAnonymous != 0 && n.config.ForgetBlank == nil {
		n.log.Warn("--forget-anonymous alone turns --forget-blank off, so visitors who matter to no rule " +
			"stay as long as the others; pass both flags to expire them early")
	}
}
