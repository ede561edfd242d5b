package node

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

// AddRoutes adds the node's look-ups and queries to an API. None of them changes
// definitions or users. A nil node adds routes that can only be described.
func (n *Node) AddRoutes(a *api.API) {
	var s *services
	if n != nil {
		s = n.services
	}
	api.Register(a, lookup("count-audiences", "/v1/audiences", "Count the members of all audiences"),
		func(ctx context.Context, in *countsPage) (*api.Response[AllCounts], error) {
			all, err := queryMembers[AllCounts](ctx, n, membersRequest{})
			if err == nil {
				in.cut(&all.Body)
			}
			return all, err
		})
	api.Register(a, lookup("count-members", "/v1/audiences/{audience}", "Count the members of an audience"),
		func(ctx context.Context, in *audiencePath) (*api.Response[audienceCount], error) {
			page, err := queryMembers[MembersPage](ctx, n, membersRequest{Audience: in.Audience, Limit: -1})
			if err != nil {
				return nil, err
			}
			return &api.Response[audienceCount]{Body: audienceCount{Audience: in.Audience, Count: page.Body.Count}}, nil
		})
	api.Register(a, lookup("list-members", "/v1/audiences/{audience}/members", "List the members of an audience"),
		func(ctx context.Context, in *pagePath) (*api.Response[MembersPage], error) {
			return queryMembers[MembersPage](ctx, n, membersRequest{Audience: in.Audience, After: in.After, Limit: in.Limit})
		})
	isMember := lookup("is-member", "/v1/audiences/{audience}/members/{key}", "Check whether a user is in an audience")
	isMember.Ignored = s.ignoredInURL
	api.Register(a, isMember,
		func(ctx context.Context, in *memberPath) (*api.Response[MemberAnswer], error) {
			r := membersRequest{Audience: in.Audience, Key: in.Key, Consistent: in.Consistent}
			return queryMembers[MemberAnswer](ctx, n, r)
		})
	for _, q := range s.queries() {
		a.AddQuery(q.Wrap(forHTTP))
	}
}

func lookup(id, path, summary string) api.Route {
	return api.Route{ID: id, Method: http.MethodGet, Path: path, Summary: summary, Scope: auth.Lookup, Errors: []int{http.StatusNotFound}, Lenient: true}
}

// forHTTP makes a handler wait while partitions move, which a NATS client does itself. It checks the patterns of
// drafts here, because a node to which the query is forwarded does not know the caller.
func forHTTP(handle api.Handler) api.Handler {
	return func(ctx context.Context, body []byte) (any, error) {
		var r struct{ Definitions, Draft string }
		_ = json.Unmarshal(body, &r) // the handler reports a malformed request
		if r.Definitions != "" || r.Draft != "" {
			if err := control.CheckPatterns(ctx, map[string][]byte{"definitions": []byte(r.Definitions), "draft": []byte(r.Draft)}); err != nil {
				return nil, httpError(draftError(err))
			}
		}
		found, err := withRetries(ctx, body, handle)
		if err != nil {
			return nil, httpError(err)
		}
		return found, nil
	}
}

type audienceCount struct {
	Audience membership.AudienceKey `json:"audience"`
	Count    int                    `json:"count"`
}

type countsPage struct {
	After membership.AudienceKey `query:"after" doc:"cursor: the next field of the previous page"`
	Limit int                    `query:"limit" minimum:"1" doc:"audiences per page, in order of key; by default all"`
}

// cut removes the audiences that are not on the page.
func (p *countsPage) cut(c *AllCounts) {
	maps.DeleteFunc(c.Audiences, func(key membership.AudienceKey, _ actors.AudienceCounts) bool { return key <= p.After })
	if p.Limit > 0 && p.Limit < len(c.Audiences) {
		c.Next = slices.Sorted(maps.Keys(c.Audiences))[p.Limit-1]
		maps.DeleteFunc(c.Audiences, func(key membership.AudienceKey, _ actors.AudienceCounts) bool { return key > c.Next })
	}
}

type audiencePath struct {
	Audience membership.AudienceKey `path:"audience"`
}

type pagePath struct {
	Audience membership.AudienceKey `path:"audience"`
	After    membership.UserKey     `query:"after" doc:"cursor: the next field of the previous page"`
	Limit    int                    `query:"limit" minimum:"1" maximum:"500" default:"500"`
}

type memberPath struct {
	Audience membership.AudienceKey `path:"audience"`
	Key      membership.UserKey     `path:"key" doc:"the user id, or the anonymous id of an unidentified visitor"`

	Consistent bool `query:"consistent" doc:"wait for the messages that were acknowledged under this key"`
}

// httpRetryFor is how long a look-up is retried while partitions move.
const httpRetryFor = 5 * time.Second

// withRetries calls a handler again after retryable errors, for up to httpRetryFor.
func withRetries(ctx context.Context, body []byte, answer handler) (any, error) {
	for began := time.Now(); ; {
		found, err := answer(ctx, body)
		if err == nil || !retryable(err) || time.Since(began) > httpRetryFor {
			return found, err
		}
		if retry.Sleep(ctx, retryDelay) != nil {
			return nil, err
		}
	}
}

// queryMembers serves a request on usher.members for an HTTP route.
func queryMembers[A any](ctx context.Context, n *Node, r membersRequest) (*api.Response[A], error) {
	a, err := call[A](ctx, forHTTP(n.services.members), r)
	if err != nil {
		return nil, err
	}
	return &api.Response[A]{Body: *a}, nil
}

// httpError converts an error for an HTTP response.
func httpError(err error) error {
	text, code := classify(err)
	status, invalid := strconv.Atoi(text)
	if invalid != nil {
		return err
	}
	return api.Errorf(status, code, "%v", err)
}

// Operators returns the handler for load balancers and Prometheus: GET /healthz, /readyz and /metrics, and
// the look-ups below /v1. It changes no definitions or users. It has no authentication and reveals
// memberships, so serve it only on a private address.
func (n *Node) Operators() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", healthHandler(n.Alive))
	mux.HandleFunc("GET /readyz", healthHandler(n.responsive))
	mux.Handle("GET /metrics", promhttp.HandlerFor(n.metrics, promhttp.HandlerOpts{}))
	routes := api.New()
	n.AddRoutes(routes)
	mux.Handle("/v1/", routes)
	return mux
}

func healthHandler(ask func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if err := ask(); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintln(w, err)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}
