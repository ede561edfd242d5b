package node

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/usher-audiences/usher/rules/membership"
)

// lookups answers below /v1 what is asked on NATS, and describes itself at
// /v1/openapi.json.
func lookups(mux *http.ServeMux, n *Node) huma.API {
	c := huma.DefaultConfig("Usher", "1")
	c.Info.Description = "Membership look-ups and queries. Any node responds for the whole installation."
	c.OpenAPIPath, c.DocsPath, c.SchemasPath = "/v1/openapi", "", ""
	c.CreateHooks = nil // they add fields to answers that say where their schema is
	c.Components.SecuritySchemes = securitySchemes()
	c.OnAddOperation = append(c.OnAddOperation, describeAccess)
	api := humago.New(mux, c)
	huma.Register(api, lookup("count-audiences", "/v1/audiences", "Count the members of all audiences"),
		func(ctx context.Context, _ *struct{}) (*answer[AllCounts], error) {
			return answered[AllCounts](ctx, n, membersRequest{})
		})
	huma.Register(api, lookup("count-members", "/v1/audiences/{audience}", "Count the members of an audience"),
		func(ctx context.Context, in *audiencePath) (*answer[audienceCount], error) {
			page, err := answered[MembersPage](ctx, n, membersRequest{Audience: in.Audience, Limit: -1})
			if err != nil {
				return nil, err
			}
			return &answer[audienceCount]{audienceCount{Audience: in.Audience, Count: page.Body.Count}}, nil
		})
	huma.Register(api, lookup("list-members", "/v1/audiences/{audience}/members", "List the members of an audience"),
		func(ctx context.Context, in *pagePath) (*answer[MembersPage], error) {
			return answered[MembersPage](ctx, n, membersRequest{Audience: in.Audience, After: in.After, Limit: in.Limit})
		})
	huma.Register(api, lookup("is-member", "/v1/audiences/{audience}/members/{key}", "Check whether a user is in an audience"),
		func(ctx context.Context, in *memberPath) (*answer[MemberAnswer], error) {
			return answered[MemberAnswer](ctx, n, membersRequest{Audience: in.Audience, Key: in.Key})
		})
	answerQuestions(api, n)
	return api
}

func lookup(id, path, summary string) huma.Operation {
	return huma.Operation{
		OperationID: id, Method: http.MethodGet, Path: path, Summary: summary,
		Errors: []int{http.StatusBadRequest, http.StatusNotFound, http.StatusServiceUnavailable},
	}
}

type answer[A any] struct{ Body A }

type audienceCount struct {
	Audience membership.AudienceKey `json:"audience"`
	Count    int                    `json:"count"`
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
}

// momentMax is how long a look-up waits for partitions that change hands.
const momentMax = 5 * time.Second

// patiently asks again while it is for a moment only that there is no answer.
func patiently(ctx context.Context, body []byte, answer answerFunc) (any, error) {
	for began := time.Now(); ; {
		found, err := answer(ctx, body)
		if err == nil || !again(err) || time.Since(began) > momentMax {
			return found, err
		}
		select {
		case <-time.After(againAfter):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// answered asks as a request on usher.members would.
func answered[A any](ctx context.Context, n *Node, r membersRequest) (*answer[A], error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	found, err := patiently(ctx, body, n.services.members)
	if err != nil {
		return nil, overHTTP(err)
	}
	a, err := typed[A](found)
	if err != nil {
		return nil, err
	}
	return &answer[A]{*a}, nil
}

// overHTTP is an error as it is told over HTTP.
func overHTTP(err error) error {
	switch code := errorStatus(err); {
	case code == codeAudience:
		return huma.Error404NotFound(err.Error())
	case code == codeRequest:
		return huma.Error400BadRequest(err.Error())
	case again(err):
		return huma.ErrorWithHeaders(huma.Error503ServiceUnavailable(err.Error()), http.Header{"Retry-After": {"1"}})
	default:
		return err
	}
}

// typed reads an answer, which is JSON if another node gave it.
func typed[A any](found any) (*A, error) {
	switch found := found.(type) {
	case json.RawMessage:
		a := new(A)
		return a, json.Unmarshal(found, a)
	case *A:
		return found, nil
	case A:
		return &found, nil
	default:
		return nil, errors.ErrUnsupported
	}
}
