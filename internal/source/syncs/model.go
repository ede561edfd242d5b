package syncs

import (
	"context"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/modelcolumns"
)

// Revisions says how far the nodes have got with the revisions of the definitions.
type Revisions struct {
	// Live is the newest revision that every log has, and Complete the newest that has also reached every stored user.
	Live, Complete uint64
	// Sweeping is set while all partitions are served, and some are updating their stored users.
	Sweeping bool
}

// CompareModelColumns returns the warnings about the columns of a model's source that the newest definitions misread.
func CompareModelColumns(ctx context.Context, conn *bus.Conn, name string, source modelcolumns.Source) ([]string, error) {
	newest, err := conn.Definitions().Manifest(ctx)
	if err != nil {
		return nil, err
	}
	_, set, err := conn.Definitions().BoundRuleSet(ctx, newest.Revision) // a node has compiled it already
	if err != nil {
		return nil, err
	}
	warnings := modelcolumns.Summary(modelcolumns.Check(set, name, source))
	return warnings[:min(len(warnings), warningsMax)], nil
}

// checkAnnounce refuses the option announce where it would have no effect.
func (s *stored) checkAnnounce(options RunOptions) error {
	switch {
	case !options.Announce:
		return nil
	case s.model == "":
		return control.Refusef(control.CodeInvalid, "announce applies only to the sync of a model, and sync %s loads none", s.Name)
	case !options.Accept:
		return control.Refusef(control.CodeInvalid, "announce needs accept: together, they store a held change and let it fire triggers")
	case options.Resend:
		return control.Refusef(control.CodeInvalid, "announce and resend exclude each other: a run with resend is silent")
	}
	return nil
}

// lapse drops the consent to a held change from the queued request of a model's sync, if that was edited since.
func (r *record) lapse(version uint64) {
	if r.Request != nil && r.RequestVersion != 0 && r.RequestVersion != version {
		r.Request.Accept, r.Request.Announce = false, false
	}
	r.RequestVersion = 0
}
