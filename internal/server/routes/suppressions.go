package routes

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/lists"
	"github.com/usher-audiences/usher/internal/bulk/suppress"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

func (r *controlRoutes) addSuppressions() {
	manage(r, &api.Route{
		ID: "suppress", Method: http.MethodPost, Path: "/v1/suppressions", Scope: auth.Edit, BodyMax: lists.TextMax,
		Summary: "Block e-mail addresses or phone numbers on every channel, or opt them out of a consent",
		Description: "It holds for every ID that has the address, from the response on. " +
			"A bad address gives a 422. With the code partly_stored, the good ones are stored, and errors names the first 100 others. " +
			"Repeat the request after a 503.",
	}, (*call).suppress)
	manage(r, &api.Route{
		ID: "search-suppressions", Method: http.MethodPost, Path: "/v1/suppressions/search", Scope: auth.Read,
		Summary: "Read the blocks, opt-outs, lists and recent messages of addresses",
	}, (*call).searchSuppressions)
}

func (c *call) suppress(ctx context.Context, in *struct{ Body suppress.Request }) (*suppress.Result, error) {
	result, err := suppress.Apply(ctx, c.Service, c.actor, &in.Body)
	if err == nil && result.Bad > 0 {
		return nil, badRowsError(result, in.Body.DryRun)
	}
	return result, err
}

// badRowsError is no success, because a client that reads only the status would miss the addresses that were left out.
func badRowsError(r *suppress.Result, dryRun bool) error {
	code, outcome := "partly_stored", "stored"
	if dryRun {
		code, outcome = string(control.CodeInvalid), "valid"
	}
	problem := api.Errorf(http.StatusUnprocessableEntity, code, "%s: %s; addresses left out: %d, %s: %d",
		r.BadRows[0].Place, r.BadRows[0].Problem, r.Bad, outcome, r.Addresses)
	for _, warning := range r.Warnings {
		problem.Detail += "; warning: " + warning
	}
	for _, row := range r.BadRows {
		problem.Errors = append(problem.Errors, &huma.ErrorDetail{Location: row.Place, Message: row.Problem})
	}
	return problem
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
