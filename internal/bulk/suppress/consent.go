package suppress

import (
	"context"
	"fmt"
	"strings"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/rules/audience"
)

// checkConsent refuses a name that no channel can read, because its opt-outs would stop nothing. It warns of the
// messages that an opt-out would let through.
func (r *Request) checkConsent(ctx context.Context, svc *control.Service) (warnings []string, err error) {
	if r.Consent == "" {
		return nil, nil
	}
	manifest, all, err := svc.Conn().Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	definitions := control.Definitions{}
	for _, d := range all {
		definitions[d.Audience] = d
	}
	declared := definitions[audience.JoinKey(audience.KindConsent, r.Consent)]
	if declared == nil {
		return nil, control.Refusef(control.CodeInvalid,
			"that consent is not declared: name a channel's consent, or none at all to block every channel")
	}
	if r.Clear {
		return nil, nil
	}
	for _, w := range control.ResubscribeWarnings(declared) {
		warnings = append(warnings, w.Message+": "+w.Remedy)
	}
	destinations, err := svc.Resources(ctx, catalog.Kind)
	if err != nil {
		return nil, err
	}
	if names := catalog.NotStopped(r.Consent, destinations, manifest.Channels, definitions); len(names) > 0 {
		warnings = append(warnings, fmt.Sprintf("an opt-out by address does not stop these triggers (%s): "+
			"send them on a channel with consent: %s", strings.Join(names, ", "), r.Consent))
	}
	return warnings, nil
}
