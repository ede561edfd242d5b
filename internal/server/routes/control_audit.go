package routes

import (
	"context"
	"net/http"
	"time"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

func (r *controlRoutes) addAudit() {
	manage(r, &api.Route{
		ID: "list-audit", Method: http.MethodGet, Path: "/v1/audit", Scope: auth.Admin, Summary: "Read the audit log, newest first",
		Description: "A filtered page may be short or empty although more follow: continue until there is no next.",
	}, (*call).listAudit)
}

type auditInput struct {
	Actor  string    `query:"actor" doc:"The name of a user, account, token or node."`
	Via    string    `query:"via" enum:"cli,console,api,serve,nats"`
	Action string    `query:"action" example:"keys" doc:"An action, such as keys.create, or a group, such as keys."`
	Object string    `query:"object" doc:"The name of a listed item."`
	Since  time.Time `query:"since"`
	Until  time.Time `query:"until" doc:"Exclusive."`
	After  uint64    `query:"after" minimum:"1" doc:"The previous page's next."`
	Limit  int       `query:"limit" minimum:"1" maximum:"1000" default:"100"`
}

type auditList struct {
	Records []control.AuditRecord `json:"records" nullable:"false"`
	Next    uint64                `json:"next,omitempty"`
}

func (c *call) listAudit(ctx context.Context, in *auditInput) (*auditList, error) {
	page, err := c.Audit(ctx, &control.AuditQuery{
		Actor: in.Actor, Via: control.Via(in.Via), Action: in.Action, Name: in.Object,
		Since: in.Since, Until: in.Until, Before: in.After, Limit: in.Limit,
	})
	if err != nil {
		return nil, err
	}
	return &auditList{page.Records, page.Next}, nil
}
