package node

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/bus/subject"
)

// asked is a question that changes nothing. Each is a request on NATS, and the same over
// HTTP, with the same body and the same answer.
type asked struct {
	subject string
	about   string
	answer  func(s *services, ctx context.Context, body []byte) (any, error)
}

func (q *asked) name() string { return strings.TrimPrefix(q.subject, "usher.") }

func questions() []asked {
	return []asked{
		{subject.RequestMembers, "List, check or count the members of audiences", (*services).members},
		{subject.RequestSizes, "Get recent audience sizes, entries and exits", (*services).sizes},
		{subject.RequestStatus, "Get the status and latency of nodes and partitions", (*services).status},
		{subject.RequestDoctor, "Run the checks of usher doctor", (*services).doctor},
		{subject.RequestSession, "Get a user's state", (*services).session},
		{subject.RequestExplain, "Explain a membership now, at a past time or after a hypothetical event", (*services).why},
		{subject.RequestTimeline, "Get a user's events and transitions", (*services).timeline},
		{subject.RequestEvents, "Sample incoming events", (*services).events},
		{subject.RequestCatalog, "Summarize incoming and rejected events by name", (*services).catalog},
		{subject.RequestVersions, "Get an audience's version history", (*services).versions},
		{subject.RequestPreview, "Preview the impact of a definition change", (*services).preview},
		{subject.RequestCost, "Measure the cost of an audience", (*services).cost},
	}
}

// answerQuestions answers them over HTTP, below /v1.
func answerQuestions(api huma.API, n *Node) {
	for _, q := range questions() {
		op := huma.Operation{
			OperationID: "ask-" + q.name(), Method: http.MethodPost, Path: "/v1/" + q.name(), Summary: q.about,
			Description: "The request and response bodies are those of " + q.subject + " over NATS.",
			Errors:      []int{http.StatusBadRequest, http.StatusNotFound, http.StatusServiceUnavailable},
		}
		huma.Register(api, op, func(ctx context.Context, in *struct{ Body map[string]any }) (*answer[any], error) {
			body, err := json.Marshal(in.Body)
			if err != nil {
				return nil, err
			}
			found, err := patiently(ctx, body, func(ctx context.Context, body []byte) (any, error) { return q.answer(n.services, ctx, body) })
			if err != nil {
				return nil, overHTTP(err)
			}
			return &answer[any]{found}, nil
		})
	}
}
