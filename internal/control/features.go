package control

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/wire/natsconf"
	"github.com/usher-audiences/usher/rules/audience"
)

// checkFeatures refuses new or changed definitions that need newer NATS configuration
// files than the servers run.
func (s *Service) checkFeatures(ctx context.Context, definitions []*audience.Definition, change *bus.Change) error {
	for _, def := range definitions {
		if feature := newerFeature(def); feature != "" && versionIn(change.Unchanged, def.Audience) == 0 {
			return natsconf.Require(ctx, s.conn.NATS(), feature)
		}
	}
	return nil
}

// newerFeature names the feature for which a definition needs the current NATS files, if any.
func newerFeature(def *audience.Definition) string {
	switch name := def.Attribute(); {
	case name != "" && def.Public():
		return fmt.Sprintf("public attribute %q", name)
	case name == "" && !def.Public():
		return fmt.Sprintf("public: false of audience %q", def.Audience)
	case def.Holdout != nil:
		return fmt.Sprintf("the holdout of audience %q", def.Audience)
	default:
		return ""
	}
}
