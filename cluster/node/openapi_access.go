package node

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
)

// The OpenAPI document describes the access rules that `usher serve` enforces in
// front of [Node.Operators].

const lookupTokenScheme = "lookupToken" //nolint:gosec // the name of a scheme, not a credential

func securitySchemes() map[string]*huma.SecurityScheme {
	return map[string]*huma.SecurityScheme{lookupTokenScheme: {
		Type: "http", Scheme: "bearer",
		Description: "A token from `usher tokens create`. A look-up needs one, or a console session, " +
			"if it has a forwarding header or the node runs with `--require-auth`.",
	}}
}

// describeAccess adds an operation's credentials and refusals.
func describeAccess(_ *huma.OpenAPI, op *huma.Operation) {
	unauthorized := &huma.Response{Description: "A console session is required"}
	forbidden := &huma.Response{Description: "The console's access rules refuse the request, or it has a look-up token"}
	if op.Method == http.MethodGet || op.Path == "/v1/members" {
		op.Security = []map[string][]string{{lookupTokenScheme: {}}, {}}
		unauthorized.Description = "The token is missing, invalid, expired or revoked"
		forbidden.Description = "The request has no token and is not accepted as local"
	}
	if op.Method == http.MethodGet {
		problem := op.Responses["400"].Content
		unauthorized.Content, forbidden.Content = problem, problem
	}
	op.Responses["401"], op.Responses["403"] = unauthorized, forbidden
}
