package node

import (
	"context"
	"net/http"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/rules/membership"
)

type historyRequest struct {
	Key membership.AudienceKey `json:"key,omitempty" doc:"An audience's key, or attribute:NAME. Without it, all definitions."`
}

type historyResponse struct {
	Revision   uint64              `json:"revision"`
	Conditions []history.Condition `json:"conditions" nullable:"false"`
}

func (s *services) historyQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: subject.AdminPrefix + "history", Scope: auth.Read,
		Summary:     "Get since when each condition's history is complete",
		Description: "Conditions within a session or a window of at most an hour are not listed.",
	}, s.history)
}

func (s *services) history(ctx context.Context, r *historyRequest) (*historyResponse, error) {
	conn := s.node.conn
	h, err := history.Load(ctx, conn)
	if err != nil {
		return nil, err
	}
	if err := h.Save(ctx, conn); err != nil {
		s.node.log.Warn("the history record was not updated", "err", err)
	}
	keys := h.Keys()
	if r.Key != "" {
		if !slices.Contains(keys, r.Key) {
			return nil, api.Errorf(http.StatusNotFound, "not_found", "no such definition: %q", r.Key)
		}
		keys = []membership.AudienceKey{r.Key}
	}
	return &historyResponse{h.Rules().Revision(), h.Conditions(conn.Now(), keys...)}, nil
}
