package routes

import (
	"context"
	"errors"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/export"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// exportsMax bounds a node's concurrent exports, and so their memory.
	exportsMax = 4
	// stallMax ends an export whose client has stopped reading.
	stallMax = time.Minute
	// rowsTrailer is sent only after the last row.
	rowsTrailer = "Usher-Rows"
)

type exportInput struct {
	Audience membership.AudienceKey `path:"audience"`
	Traits   []string               `query:"traits,explode" doc:"Traits to include, repeated or separated by commas. A dotted path reads a nested value."`
	Format   export.Format          `query:"format" enum:"csv,jsonl" default:"csv"`
}

func addExport(a *api.API, n *node.Node) {
	text := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}}
	route := api.Route{
		ID: "export-members", Method: http.MethodGet, Path: "/v1/audiences/{audience}/export", Scope: auth.Read, Errors: []int{http.StatusNotFound},
		Summary: "Export the members of an audience, with traits",
		Description: "Streams one row per member. If the export fails midway, it ends with an invalid line and the connection is aborted. " +
			"A complete one has the trailer `" + rowsTrailer + "`, and `" + admin.EmptyTraitsTrailer + "` with the traits that no member has.",
		Responses: map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{mediaType(export.CSV): text, mediaType(export.JSONL): text}}},
	}
	running := make(chan struct{}, exportsMax)
	api.Register(a, route, func(ctx context.Context, in *exportInput) (*huma.StreamResponse, error) {
		r := export.Request{Audience: in.Audience, Format: in.Format}
		for _, list := range in.Traits {
			r.Traits = append(r.Traits, strings.Split(list, ",")...)
		}
		e, err := export.Prepare(ctx, n.Conn(), r)
		if err != nil {
			return nil, exportError(err)
		}
		return &huma.StreamResponse{Body: func(ctx huma.Context) {
			request, w := humago.Unwrap(ctx)
			select {
			case running <- struct{}{}:
				defer func() { <-running }()
				if err := recordExport(request, n, &r); err != nil {
					api.WriteError(w, api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "nothing was exported: %v", err))
					return
				}
				streamExport(w, request, e, &r)
			default:
				api.WriteError(w, api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "this node is already running %d exports: retry later", exportsMax))
			}
		}}, nil
	})
}

func recordExport(r *http.Request, n *node.Node, request *export.Request) error {
	if r.Method == http.MethodHead {
		return nil
	}
	principal, _ := auth.PrincipalFrom(r.Context()) // set by the guard
	return n.Control().RecordExport(r.Context(), control.ActorOf(principal), request.Audience, request.Traits)
}

func mediaType(f export.Format) string {
	if f == export.JSONL {
		return "application/x-ndjson"
	}
	return "text/csv"
}

func exportError(err error) error {
	switch code := node.ErrorCode(err); {
	case errors.Is(err, export.ErrRequest):
		return api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "%v", err)
	case code == api.CodeAudienceNotFound:
		return api.Errorf(http.StatusNotFound, code, "%v", err)
	default:
		return api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "%v", err)
	}
}

func streamExport(w http.ResponseWriter, r *http.Request, e *export.Export, request *export.Request) {
	h := w.Header()
	h.Set("Content-Type", mediaType(request.Format)+"; charset=utf-8")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": string(request.Audience) + "." + string(request.Format)}))
	h.Set("X-Content-Type-Options", "nosniff")
	if r.Method == http.MethodHead {
		return
	}
	h.Set("Trailer", rowsTrailer+", "+admin.EmptyTraitsTrailer)
	out := &stallWriter{w, http.NewResponseController(w)}
	summary, err := e.Write(r.Context(), out)
	if err != nil {
		_ = out.control.Flush() // the line that says why, if the client is still there
		panic(http.ErrAbortHandler)
	}
	h.Set(rowsTrailer, strconv.Itoa(summary.Rows))
	h.Set(admin.EmptyTraitsTrailer, url.Values{"trait": summary.Empty}.Encode())
	_ = out.control.SetWriteDeadline(time.Time{}) // the connection may serve other requests
}

// stallWriter gives each write a deadline.
type stallWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func (s *stallWriter) Write(p []byte) (int, error) {
	_ = s.control.SetWriteDeadline(time.Now().Add(stallMax)) // not every writer has deadlines
	return s.w.Write(p)
}
