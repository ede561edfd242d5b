// Package admin is the backend of the commands that deploy and read definitions. An [Installation] is
// reached over NATS ([Direct]) or over the HTTP API ([Remote]). The routes that Remote calls are served by a
// Direct on the node, so both give the same results.
package admin

import (
	"context"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/bulk/export"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Installation is a running installation. [control.CodeOf] applies to the errors of its methods.
type Installation interface {
	// Apply plans a request, has it confirmed and stores it, as [control.Service.Apply] does.
	Apply(ctx context.Context, r *Request) (*Plan, error)
	// AwaitChange is [node.AwaitChange].
	AwaitChange(ctx context.Context, change *bus.Change) (*node.ClusterStatus, error)
	// Preview is [node.Preview], whose draft must fit into one NATS message.
	Preview(ctx context.Context, draft node.Draft, progress func(*recorded.Forecast)) error
	// PreviewLarge counts the same for any number of definitions, without the nodes' preview jobs.
	PreviewLarge(ctx context.Context, definitions []*audience.Definition, prune bool, progress func(*recorded.Forecast)) (*recorded.Forecast, error)
	// List returns stored definitions and resources.
	List(ctx context.Context, q *Query) (*Listing, error)
	// Export writes an audience's members, and returns the requested traits that none of them has.
	Export(ctx context.Context, r export.Request, to io.Writer) (empty []string, err error)

	Counts(ctx context.Context) (*node.AllCounts, error)
	Sizes(ctx context.Context) (*node.Sizes, error)
	Status(ctx context.Context) (*node.ClusterStatus, error)
	Lift(ctx context.Context, key membership.AudienceKey, progress func(measure.Progress)) (*measure.Report, error)
}

// Request is a change of definitions and resources. It has either Documents or Delete.
type Request struct {
	Documents *control.Documents
	Delete    []string // as [control.ParseRef] reads them
	Prune     bool
	DryRun    bool
	// KeepCampaigns is that of [control.Request].
	KeepCampaigns bool
	// Fields asks for [Plan.Differences].
	Fields bool
	// Confirm and Run are those of [control.Request]. Both are optional.
	Confirm func(context.Context, *Plan) error
	Run     func(ctx context.Context, doing string, step func() (*control.Plan, error)) (*control.Plan, error)
}

func (r *Request) confirm(ctx context.Context, plan *Plan) error {
	if r.Confirm == nil {
		return nil
	}
	return r.Confirm(ctx, plan)
}

// Text returns definitions as a YAML stream.
func Text(definitions []*audience.Definition) string {
	var text strings.Builder
	for _, definition := range definitions {
		text.WriteString("---\n")
		for _, r := range string(definition.Canonical()) {
			if unicode.IsPrint(r) || r > 0xffff {
				text.WriteRune(r)
			} else { // JSON is YAML, but for some of these
				fmt.Fprintf(&text, `\u%04x`, r)
			}
		}
		text.WriteString("\n")
	}
	return text.String()
}
