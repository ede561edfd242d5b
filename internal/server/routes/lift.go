package routes

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/rules/membership"
)

// liftsMax bounds a node's concurrent lift reports and funnels, and so their memory.
const liftsMax = 4

const (
	codeNotMeasured   = "not_measured"
	codeNotExcludable = "not_excludable"
	codeTooLarge      = "too_many_entries"
	jsonLinesType     = "application/x-ndjson"
)

type liftInput struct {
	Audience membership.AudienceKey `path:"audience"`
	Progress bool                   `query:"progress" doc:"Respond with JSON Lines: progress, then one line with the report or an error."`
	Exclude  membership.AudienceKey `query:"exclude" doc:"Leave out the users who were in this audience when they were enrolled."`
}

// liftLine is one line of a response with progress. It has one of its fields.
type liftLine struct {
	Progress *measure.Progress `json:"progress,omitempty"`
	Report   *measure.Report   `json:"report,omitempty"`
	Error    string            `json:"error,omitempty"`
}

func addLift(a *api.API, n *node.Node) {
	schemas := a.OpenAPI().Components.Schemas
	route := api.Route{
		ID: "get-lift", Method: http.MethodGet, Path: "/v1/audiences/{audience}/lift", Scope: auth.Read, Errors: []int{http.StatusNotFound, http.StatusConflict},
		Summary:     "Compare an audience's treated and held-out users",
		Description: "Reads every user's saved state and the audience's stored transitions. An audience without a holdout and a goal gives the code `" + codeNotMeasured + "`, and one that cannot be excluded `" + codeNotExcludable + "`.",
		Responses: map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{
			"application/json": {Schema: schemas.Schema(reflect.TypeFor[measure.Report](), true, "")},
			jsonLinesType:      {Schema: schemas.Schema(reflect.TypeFor[liftLine](), true, "")},
		}}},
	}
	running := make(chan struct{}, liftsMax)
	addFunnel(a, n, running)
	api.Register(a, route, func(ctx context.Context, in *liftInput) (*huma.StreamResponse, error) {
		d, err := measure.Find(ctx, n.Conn(), in.Audience)
		if err == nil {
			_, err = measure.FindExcluded(ctx, n.Conn(), d, in.Exclude)
		}
		if err != nil {
			return nil, liftError(err)
		}
		return &huma.StreamResponse{Body: func(ctx huma.Context) {
			request, w := humago.Unwrap(ctx)
			select {
			case running <- struct{}{}:
				defer func() { <-running }()
				writeLift(request.Context(), w, n.Conn(), in)
			default:
				api.WriteError(w, tooManyReports())
			}
		}}, nil
	})
}

func tooManyReports() *api.Error {
	return api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "this node is already running %d lift reports or funnels: retry later", liftsMax)
}

type funnelInput struct {
	Audience membership.AudienceKey `path:"audience"`
}

// addFunnel shares the limit of lift reports, because a funnel includes one.
func addFunnel(a *api.API, n *node.Node, running chan struct{}) {
	route := api.Route{
		ID: "get-funnel", Method: http.MethodGet, Path: "/v1/audiences/{audience}/funnel", Scope: auth.Read, Errors: []int{http.StatusNotFound, http.StatusConflict},
		Summary: "Account for every user who entered an audience",
		Description: "Reads the audience's stored transitions and, with a holdout, a goal or anonymous users who have exited, every user's saved state. " +
			"An audience with too many entries gives the code `" + codeTooLarge + "`.",
	}
	api.Register(a, route, func(ctx context.Context, in *funnelInput) (*struct{ Body *funnel.Report }, error) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		default:
			return nil, tooManyReports()
		}
		report, err := funnel.Read(ctx, n.Conn(), n.Destinations(), in.Audience)
		if err != nil {
			return nil, liftError(err)
		}
		return &struct{ Body *funnel.Report }{report}, nil
	})
}

func liftError(err error) *api.Error {
	switch {
	case errors.Is(err, bus.ErrUnknownAudience):
		return api.Errorf(http.StatusNotFound, api.CodeAudienceNotFound, "%v", err)
	case errors.Is(err, measure.ErrNotMeasured):
		return api.Errorf(http.StatusConflict, codeNotMeasured, "%v: add holdout and goal to its definition", err)
	case errors.Is(err, measure.ErrNotExcludable):
		return api.Errorf(http.StatusConflict, codeNotExcludable, "%v", err)
	case errors.Is(err, funnel.ErrTooLarge):
		return api.Errorf(http.StatusConflict, codeTooLarge, "%v", err)
	default:
		return api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "%v", err)
	}
}

// writeLift scans and responds. A failed write means that the client is gone, which cancels ctx.
func writeLift(ctx context.Context, w http.ResponseWriter, conn *bus.Conn, in *liftInput) {
	out := &stallWriter{w, http.NewResponseController(w)}
	defer func() { _ = out.control.SetWriteDeadline(time.Time{}) }() // the connection may serve other requests
	encoder := json.NewEncoder(out)
	if !in.Progress {
		report, err := funnel.LiftExcluding(ctx, conn, in.Audience, in.Exclude, nil)
		if err != nil {
			api.WriteError(w, liftError(err))
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = encoder.Encode(report)
		return
	}
	w.Header().Set("Content-Type", jsonLinesType)
	w.Header().Set("X-Accel-Buffering", "no") // or nginx holds the progress back
	report, err := funnel.LiftExcluding(ctx, conn, in.Audience, in.Exclude, func(p measure.Progress) {
		_ = encoder.Encode(liftLine{Progress: &p})
		_ = out.control.Flush()
	})
	last := liftLine{Report: report}
	if err != nil {
		last.Error = err.Error()
	}
	_ = encoder.Encode(last)
}
