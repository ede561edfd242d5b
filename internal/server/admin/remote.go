package admin

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/bulk/export"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// FilesMax bounds the bytes of a change's files over HTTP.
	FilesMax = 8 << 20
	// EmptyTraitsTrailer names the traits that no member of an export has, as the values of trait in a query string.
	EmptyTraitsTrailer = "Usher-Empty-Traits"

	// attemptsMax bounds how often a change is planned again because of concurrent ones.
	attemptsMax = 32
	// queryTimeout bounds a query that a node answers at once, with its retries.
	queryTimeout = 15 * time.Second
	// responseTimeout bounds the wait for any other response to begin.
	responseTimeout = 15 * time.Minute
	// retriesMax is how often a read is repeated while the installation is unavailable, as in a failover.
	retriesMax = 12
	// problemMax bounds the body of a failed response.
	problemMax = 16 << 20
)

// The errors of a [Remote] that concern its address or its token.
var (
	ErrUnreachable = errors.New("cannot reach the HTTP API")
	ErrNotAPI      = errors.New("unexpected response")
	ErrToken       = errors.New("the API token was refused")
	ErrForbidden   = errors.New("the API token lacks a permission")
)

// Change is the form of a [Request] over HTTP.
type Change struct {
	Files  map[string][]byte `json:"files,omitempty" doc:"Definition files by name, in base64."`
	Delete []string          `json:"delete,omitempty" doc:"Instead of files: the keys of definitions, and resources as KIND/NAME."`
	Prune  bool              `json:"prune,omitempty" doc:"Delete the definitions that the files lack, and likewise the resources of the kinds that they have."`

	KeepCampaigns bool `json:"keepCampaigns,omitempty" doc:"With prune, spare the campaigns that no pruning change has included, and what they need."`
}

// PlanRequest asks for the plan of a change.
type PlanRequest struct {
	Change
	Fields bool    `json:"fields,omitempty" doc:"List the changed fields."`
	Since  *uint64 `json:"since,omitempty" doc:"The revision of an earlier plan."`
}

// StoreRequest asks to store a planned change.
type StoreRequest struct {
	Change
	Plan string `json:"plan" doc:"The id of the change's plan."`
}

// Remote is an [Installation] behind a node's HTTP API.
type Remote struct {
	base, token string
	client      *http.Client
}

// NewRemote returns the installation at a base URL. The TLS configuration may be nil.
func NewRemote(base, token string, config *tls.Config) *Remote {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.ResponseHeaderTimeout = config, responseTimeout
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // the token is for base alone
	return &Remote{strings.TrimRight(base, "/"), token, &http.Client{Transport: transport, CheckRedirect: stay}}
}

// Close releases the connections.
func (r *Remote) Close() { r.client.CloseIdleConnections() }

// Apply implements [Installation].
func (r *Remote) Apply(ctx context.Context, request *Request) (*Plan, error) {
	change, err := request.change()
	if err != nil {
		return nil, err
	}
	var outdated *Plan
	for attempt := 1; ; attempt++ {
		plan, err := r.plan(ctx, request, change, outdated)
		if err != nil {
			return nil, err
		}
		if err := request.confirm(ctx, plan); err != nil || request.DryRun {
			return plan, err
		}
		err = r.store(context.WithoutCancel(ctx), request, change, plan)
		if control.CodeOf(err) != control.CodeConflict || attempt == attemptsMax {
			return plan, err
		}
		outdated = plan
	}
}

func (r *Request) change() (Change, error) {
	change, size := Change{Delete: r.Delete, Prune: r.Prune, KeepCampaigns: r.KeepCampaigns}, 0
	if r.Documents == nil {
		return change, nil
	}
	change.Files = make(map[string][]byte, len(r.Documents.Sources))
	for name, text := range r.Documents.Sources {
		change.Files[name] = append([]byte{}, text...) // nil would be null
		size += len(text)
	}
	if size > FilesMax {
		return change, control.Refusef(control.CodeLimit, "the files have %d bytes, and the limit over HTTP is %d: connect to NATS instead", size, FilesMax)
	}
	return change, nil
}

func (r *Request) run(ctx context.Context, doing string, step func() error) error {
	if r.Run == nil {
		return step()
	}
	_, err := r.Run(ctx, doing, func() (*control.Plan, error) { return nil, step() })
	return err
}

// plan fetches a plan. If it replaces an outdated one, it has the concurrent changes since the first.
func (r *Remote) plan(ctx context.Context, request *Request, change Change, outdated *Plan) (*Plan, error) {
	var plan *Plan
	body := PlanRequest{Change: change, Fields: request.Fields}
	if outdated != nil {
		body.Since = &outdated.Revision
	}
	err := request.run(ctx, "checking them against the active definitions", func() (err error) {
		plan, err = read[Plan](ctx, r.open, http.MethodPost, "/v1/changes/plan", body)
		return err
	})
	if err != nil {
		return nil, err
	}
	if outdated == nil {
		return plan, nil
	}
	plan.Concurrent = slices.Concat(outdated.Concurrent, plan.Concurrent)
	for _, item := range outdated.Changes() {
		if _, isDefinition := item.Ref().Key(); !isDefinition && !slices.Contains(plan.Items, item) {
			plan.Concurrent = append(plan.Concurrent, control.Item{Kind: item.Kind, Name: item.Name, Change: control.Changed})
		}
	}
	return plan, nil
}

// store is not retried, because a repetition would take the first attempt for a concurrent change.
func (r *Remote) store(ctx context.Context, request *Request, change Change, plan *Plan) error {
	var result *Result
	err := request.run(ctx, "storing the definitions", func() (err error) {
		result, err = read[Result](ctx, r.send, http.MethodPost, "/v1/changes", StoreRequest{change, plan.ID})
		return err
	})
	switch {
	case err == nil:
		plan.Result = *result
	case control.CodeOf(err) == "" && !denied(err):
		return fmt.Errorf("the change may or may not be stored; repeat it to be sure: %w", err)
	}
	return err
}

// AwaitChange implements [Installation]. It outlasts a restart of the node.
func (r *Remote) AwaitChange(ctx context.Context, change *bus.Change) (*node.ClusterStatus, error) {
	for attempt := 0; ; attempt++ {
		status, err := r.Status(ctx)
		if denied(err) {
			return nil, err
		}
		if err == nil {
			if _, applied := status.Reached(change); applied {
				return status, nil
			}
		}
		if err := retry.Sleep(ctx, retry.Backoff(attempt, 20*time.Millisecond, time.Second/2)); err != nil {
			return nil, err
		}
	}
}

func denied(err error) bool { return errors.Is(err, ErrToken) || errors.Is(err, ErrForbidden) }

// Preview implements [Installation].
func (r *Remote) Preview(ctx context.Context, draft node.Draft, progress func(*recorded.Forecast)) error {
	poll := struct {
		node.Draft
		Count string `json:"count"`
		Done  int    `json:"done"`
	}{Draft: draft, Count: rand.Text()}
	for {
		all, err := query[recorded.Forecast](ctx, r, "/v1/preview", poll)
		if err != nil {
			return err
		}
		progress(all)
		poll.Done = all.Done
		if all.Done == all.Of {
			return nil
		}
	}
}

// PreviewLarge implements [Installation]. It reports no progress.
func (r *Remote) PreviewLarge(ctx context.Context, definitions []*audience.Definition, prune bool, _ func(*recorded.Forecast)) (*recorded.Forecast, error) {
	return read[recorded.Forecast](ctx, r.open, http.MethodPost, "/v1/changes/preview", node.Draft{Definitions: Text(definitions), Prune: prune})
}

// List implements [Installation].
func (r *Remote) List(ctx context.Context, q *Query) (*Listing, error) {
	parameters := url.Values{"name": {q.Name}, "history": {strconv.FormatBool(q.History)}}
	if q.Skipped > 0 {
		parameters.Set("skipped", strconv.FormatUint(q.Skipped, 10))
	}
	if q.Format != "" {
		parameters.Set("format", q.Format)
	}
	return read[Listing](ctx, r.open, http.MethodGet, "/v1/documents?"+parameters.Encode(), nil)
}

// Export implements [Installation]. A proxy that drops trailers hides the empty traits.
func (r *Remote) Export(ctx context.Context, request export.Request, to io.Writer) (empty []string, err error) {
	if i := slices.IndexFunc(request.Traits, func(name string) bool { return strings.Contains(name, ",") }); i >= 0 {
		return nil, control.Refusef(control.CodeInvalid, "trait %q: a name with a comma cannot be exported over HTTP", request.Traits[i])
	}
	parameters := url.Values{"format": {string(request.Format)}, "traits": request.Traits}
	response, err := r.open(ctx, http.MethodGet, audiencePath(request.Audience)+"/export?"+parameters.Encode(), nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }() // it is only read
	if response.Header.Get("Content-Disposition") == "" {
		return nil, fmt.Errorf("%w: it is not an export", ErrNotAPI)
	}
	if err := export.Copy(to, response.Body, request.Format); err != nil {
		return nil, fmt.Errorf("the export is incomplete: %w", err)
	}
	trailer, err := url.ParseQuery(response.Trailer.Get(EmptyTraitsTrailer))
	return trailer["trait"], err
}

func audiencePath(key membership.AudienceKey) string {
	return "/v1/audiences/" + url.PathEscape(string(key))
}

// Counts implements [Installation].
func (r *Remote) Counts(ctx context.Context) (*node.AllCounts, error) {
	return query[node.AllCounts](ctx, r, "/v1/members", struct{}{})
}

// Sizes implements [Installation].
func (r *Remote) Sizes(ctx context.Context) (*node.Sizes, error) {
	return query[node.Sizes](ctx, r, "/v1/sizes", struct{}{})
}

// Status implements [Installation].
func (r *Remote) Status(ctx context.Context) (*node.ClusterStatus, error) {
	return query[node.ClusterStatus](ctx, r, "/v1/status", struct{}{})
}

// Lift implements [Installation].
func (r *Remote) Lift(ctx context.Context, key membership.AudienceKey, progress func(measure.Progress)) (*measure.Report, error) {
	response, err := r.open(ctx, http.MethodGet, audiencePath(key)+"/lift?progress=true", nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }() // it is only read
	for lines := json.NewDecoder(response.Body); ; {
		var line struct {
			Progress *measure.Progress
			Report   *measure.Report
			Error    string
		}
		switch err := lines.Decode(&line); {
		case err != nil:
			return nil, fmt.Errorf("%w: %w", ErrNotAPI, err)
		case line.Error != "":
			return nil, errors.New(line.Error)
		case line.Report != nil:
			return line.Report, nil
		case line.Progress != nil:
			progress(*line.Progress)
		}
	}
}

func query[T any](ctx context.Context, r *Remote, path string, body any) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return read[T](ctx, r.open, http.MethodPost, path, body)
}

// read decodes the response to a request. Send is [Remote.send] or [Remote.open].
func read[T any](ctx context.Context, send func(context.Context, string, string, any) (*http.Response, error), method, path string, body any) (*T, error) {
	response, err := send(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }() // it is only read
	out := new(T)
	if err := json.NewDecoder(response.Body).Decode(out); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotAPI, err)
	}
	return out, nil
}

// open is send with retries, for a request that changes nothing.
func (r *Remote) open(ctx context.Context, method, path string, body any) (*http.Response, error) {
	for attempt := 0; ; attempt++ {
		response, err := r.send(ctx, method, path, body)
		var problem *api.Error
		if !errors.As(err, &problem) || problem.Status != http.StatusServiceUnavailable || attempt == retriesMax {
			return response, err
		}
		if stopped := retry.Sleep(ctx, retry.Backoff(attempt, 100*time.Millisecond, time.Second)); stopped != nil {
			return nil, fmt.Errorf("%w: %w", err, stopped)
		}
	}
}

// send returns a successful response, whose body the caller must close.
func (r *Remote) send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	var data bytes.Buffer
	if body != nil {
		encoder := json.NewEncoder(&data)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, r.base+path, &data)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+r.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := r.client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	if response.StatusCode == http.StatusOK {
		return response, nil
	}
	defer func() { _ = response.Body.Close() }() // it is only read
	return nil, responseError(response)
}

// responseError restores the error that the node's [Direct] had, as far as callers can tell.
func responseError(response *http.Response) error {
	problem := &api.Error{}
	if json.NewDecoder(io.LimitReader(response.Body, problemMax)).Decode(problem) != nil || problem.Code == "" {
		if response.StatusCode >= http.StatusBadGateway && response.StatusCode <= http.StatusGatewayTimeout {
			return api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "a proxy reports %s", response.Status)
		}
		return fmt.Errorf("%w: %s for %s", ErrNotAPI, response.Status, response.Request.URL.Path)
	}
	switch {
	case problem.Status == http.StatusUnauthorized:
		return fmt.Errorf("%w: %w", ErrToken, problem)
	case problem.Status == http.StatusForbidden:
		return fmt.Errorf("%w: %w", ErrForbidden, problem)
	case problem.Code == api.CodeUnknownField, strings.HasPrefix(problem.Detail, "there is no such route"):
		return fmt.Errorf("%w for %s: %w", ErrNotAPI, response.Request.URL.Path, problem)
	case problem.Code == api.CodeAudienceNotFound:
		return control.Refusef(control.CodeNotFound, "%w", problem)
	case problem.Status < http.StatusInternalServerError:
		return control.Refusef(control.Code(problem.Code), "%w", problem)
	default:
		return problem
	}
}
