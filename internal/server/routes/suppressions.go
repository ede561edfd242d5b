package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/lists"
	"github.com/usher-audiences/usher/internal/bulk/suppress"
	"github.com/usher-audiences/usher/internal/control/auth"
)

func (r *controlRoutes) addSuppressions() {
	manage(r, &api.Route{
		ID: "suppress", Method: http.MethodPost, Path: "/v1/suppressions", Scope: auth.Edit, BodyMax: lists.TextMax,
		Summary:     "Block e-mail addresses or phone numbers on every channel, or opt them out of a consent",
		Description: "It holds for every ID that has the address, from the response on. One bad address refuses the whole request. Repeat the request after a 503.",
	}, (*call).suppress)
	manage(r, &api.Route{
		ID: "search-suppressions", Method: http.MethodPost, Path: "/v1/suppressions/search", Scope: auth.Read,
		Summary: "Read the blocks, opt-outs, lists and recent messages of addresses",
	}, (*call).searchSuppressions)
}

func (c *call) suppress(ctx context.Context, in *struct{ Body suppress.Request }) (*suppress.Result, error) {
	return suppress.Apply(ctx, c.Service, c.actor, &in.Body)
}

type suppressionSearch struct {
	Addresses []string `json:"addresses" minItems:"1" maxItems:"500" nullable:"false" doc:"E-mail addresses or phone numbers."`
}

type addressRecords struct {
	Records []suppress.Record `json:"records" nullable:"false" doc:"One for each address, in the request's order. It is empty if nothing is recorded."`
}

func (c *call) searchSuppressions(ctx context.Context, in *struct{ Body suppressionSearch }) (*addressRecords, error) {
	records, err := suppress.Records(ctx, c.Service, in.Body.Addresses)
	return &addressRecords{records}, err
}
