package routes

import (
	"context"
	"net/http"
	"slices"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

func (r *controlRoutes) addErasures() {
	manage(r, &api.Route{
		ID: "erase-users", Method: http.MethodPost, Path: "/v1/erasures", Scope: auth.Admin, Summary: "Erase users", Errors: []int{http.StatusConflict},
		Description: "Like `usher forget`. The response comes when all are erased. Repeat the request after a failure or a timeout.",
	}, (*call).erase)
	manage(r, &api.Route{
		ID: "lift-erasures", Method: http.MethodPost, Path: "/v1/erasures/lift", Scope: auth.Admin,
		Summary: "Accept trait updates for erased users again",
	}, (*call).lift)
}

// UserKeys are in the body of a request, because proxies log URLs.
type UserKeys struct {
	Keys []membership.UserKey `json:"keys" minItems:"1" maxItems:"1000" nullable:"false"`
}

func (k *UserKeys) distinct() []membership.UserKey {
	return slices.Compact(slices.Sorted(slices.Values(k.Keys)))
}

type eraseRequest struct {
	UserKeys
	Linked    bool `json:"linked,omitempty" doc:"Also erase the ids that were merged into these users. This reads every snapshot."`
	ByAddress bool `json:"byAddress,omitempty" doc:"The keys are e-mail addresses or phone numbers. Erase the users to whom a server or a sync gave them."`
	Shared    bool `json:"shared,omitempty" doc:"With byAddress: erase all users who share an address. Otherwise such an address is a conflict."`
}

type eraseResult struct {
	Erased []erasure.Result `json:"erased" nullable:"false"`
	erasure.Owners
}

func (c *call) erase(ctx context.Context, in *struct{ Body eraseRequest }) (*eraseResult, error) {
	out, keys := &eraseResult{Erased: []erasure.Result{}}, in.Body.distinct()
	if in.Body.ByAddress {
		owners, err := erasure.FindOwners(ctx, c.Conn().NATS(), in.Body.Keys, in.Body.Shared)
		if err != nil {
			return nil, err
		}
		out.Owners = *owners
		keys = owners.Keys
		if len(keys)+len(owners.Entities) == 0 {
			return out, nil
		}
	}
	_, err := erasure.Erase(ctx, c.Service, c.actor, &erasure.Request{
		Keys: keys, Entities: out.Entities, Linked: in.Body.Linked,
		Each: func(r erasure.Result) error {
			out.Erased = append(out.Erased, r)
			out.Unspare(&r)
			return nil
		},
	})
	return out, err
}

type liftResult struct {
	Lifted []membership.UserKey `json:"lifted" nullable:"false" doc:"The keys that were blocked."`
}

func (c *call) lift(ctx context.Context, in *struct{ Body UserKeys }) (*liftResult, error) {
	out := &liftResult{Lifted: []membership.UserKey{}}
	err := erasure.Lift(ctx, c.Service, c.actor, in.Body.distinct(), func(key membership.UserKey, lifted bool) {
		if lifted {
			out.Lifted = append(out.Lifted, key)
		}
	})
	return out, err
}
