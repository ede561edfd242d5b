package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Authors of audiences ask what was defined, and when. `usher history` lists an audience's earlier definitions with the
// versions query. The history query, despite its name, says since when each condition has seen all events. The console
// and the node's other queries read the definitions of a revision here.

// versionsRequest is the request on usher.versions, for an audience's earlier definitions.
type versionsRequest struct {
	Audience membership.AudienceKey `json:"audience"`
	Before   uint64                 `json:"before,omitempty"` // Next of the previous page
	Limit    int                    `json:"limit,omitempty"`  // default and maximum: 20
}

const versionsMax = 20

// Versions returns the latest versions of an audience, even of a deleted one. Pass 0 as before for the first
// page, and [bus.Versions.Next] for the next.
func Versions(ctx context.Context, nc *nats.Conn, key membership.AudienceKey, before uint64) (*bus.Versions, error) {
	return ask[bus.Versions](ctx, nc, subject.RequestVersions, versionsRequest{Audience: key, Before: before}, timeouts{attempt: 5 * time.Second, total: 15 * time.Second})
}

func (s *services) versions(ctx context.Context, body []byte) (any, error) {
	var r versionsRequest
	if err := json.Unmarshal(body, &r); err != nil || r.Audience == "" {
		return nil, fmt.Errorf("%w: want {\"audience\": ...}", errRequest)
	}
	if r.Limit <= 0 || r.Limit > versionsMax {
		r.Limit = versionsMax
	}
	return s.node.conn.Definitions().Versions(ctx, r.Audience, r.Before, r.Limit)
}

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

// Definitions returns the audiences of a revision, without its other definitions. Those of the
// node's active revision need not be read.
func (n *Node) Definitions(ctx context.Context, revision uint64) ([]audience.Versioned, error) {
	if set := n.activeRules(revision); set != nil {
		return set.Definitions(), nil
	}
	all, err := n.storedDefinitions(ctx, revision)
	return slices.DeleteFunc(all, func(d audience.Versioned) bool { return !d.IsAudience() }), err
}

// definitionsAndInputs is like [Node.Definitions], but also returns the attributes and models that audiences can read.
func (n *Node) definitionsAndInputs(ctx context.Context, revision uint64) ([]audience.Versioned, error) {
	set := n.activeRules(revision)
	if set == nil {
		return n.storedDefinitions(ctx, revision)
	}
	all := slices.Concat(set.Definitions(), set.Attributes())
	for _, m := range set.Models() {
		all = append(all, audience.Versioned{Definition: &audience.Definition{Audience: audience.ModelKey(m.Name), Model: m}})
	}
	return all, nil
}

func (n *Node) storedDefinitions(ctx context.Context, revision uint64) ([]audience.Versioned, error) {
	manifest, definitions, err := n.conn.Definitions().Revision(ctx, revision)
	all := make([]audience.Versioned, len(definitions))
	for i, d := range definitions {
		all[i] = audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version}
	}
	return all, err
}

// activeRules returns a revision's rule set if it is active on this node, and otherwise nil.
func (n *Node) activeRules(revision uint64) *rules.RuleSet {
	if m := n.term.Load(); m != nil {
		return m.actors.Rules(revision)
	}
	return nil
}
