package node

import (
	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

// queries lists what a node serves on NATS and over HTTP. Add a query here with
// [api.NewQuery]. The receiver is nil when the queries are only described.
func (s *services) queries() []api.Query {
	return append(s.firstQueries(), s.unsavedQuery(), s.caughtUpQuery(), s.recipientQuery(), s.historyQuery(), s.sizeHistoryQuery(),
		s.paceQuery(), s.entityQuery(), s.columnsQuery(), s.refusedQuery(), s.profileQuery(), s.publicProfileQuery(), s.publicFlagsQuery(), s.findQuery(),
		s.backendPublicProfileQuery(), s.nearMissQuery(), s.recordsQuery(),
		s.transitionsStoredQuery(), s.readAddressesQuery(), s.changeAddressesQuery(), s.guestsQuery(), s.whyQuery(), s.identityQuery(),
		s.modelsQuery(), s.modelQuery(), s.modelRowQuery())
}

// firstQueries are those of the first release, which have subjects of their own.
func (s *services) firstQueries() []api.Query {
	read := func(subject, summary string) api.Spec {
		return api.Spec{Subject: subject, Summary: summary, Scope: auth.Read}
	}
	return []api.Query{
		api.NewLenientQuery[membersRequest, MembersPage](api.Spec{
			Subject: subject.RequestMembers, Scope: auth.Lookup, Summary: "List, check or count the members of audiences",
			Description: "With `audience` and `key` the response is one membership, with `audience` alone a page, and otherwise all counts.",
			Ignored:     s.ignoredKey,
		}, s.members, MemberAnswer{}, AllCounts{}),
		api.NewLenientQuery[sizesRequest, Sizes](read(subject.RequestSizes, "Get recent audience sizes, entries and exits"), s.sizes),
		api.NewLenientQuery[struct{}, ClusterStatus](read(subject.RequestStatus, "Get the status and latency of nodes and partitions"), s.status),
		api.NewLenientQuery[doctorRequest, Examination](read(subject.RequestDoctor, "Run the checks of usher doctor"), s.doctor),
		api.NewLenientQuery[keyRequest, actors.Inspection](read(subject.RequestSession, "Get a user's state"), s.routed(inspectRoute())),
		// The HTTP route is that of nearMissQuery.
		api.NewLenientQuery[past.Question, membership.Explanation](api.Spec{Subject: subject.RequestExplain}, s.routed(s.explainRoute())),
		api.NewLenientQuery[timelineRequest, journal.Timeline](read(subject.RequestTimeline, "Get a user's events and transitions"), s.timeline),
		api.NewLenientQuery[journal.Wanted, journal.Latest](read(subject.RequestEvents, "Sample incoming events"), s.events),
		api.NewLenientQuery[catalogRequest, journal.Catalog](read(subject.RequestCatalog, "Summarize incoming and rejected events by name"), s.catalog),
		api.NewLenientQuery[versionsRequest, bus.Versions](read(subject.RequestVersions, "Get an audience's version history"), s.versions),
		api.NewLenientQuery[previewRequest, recorded.Forecast](read(subject.RequestPreview, "Preview the impact of a definition change"), s.preview),
		api.NewLenientQuery[costRequest, recorded.Cost](read(subject.RequestCost, "Measure the cost of an audience"), s.cost),
	}
}

// commands are the requests that change something. They have no HTTP route.
func (s *services) commands() []api.Query {
	type forgetFields struct {
		Key      membership.UserKey   `json:"key"`
		Erase    []membership.UserKey `json:"erase"`
		Job      string               `json:"job"`
		Lift     membership.UserKey   `json:"lift"`
		Recorded bool                 `json:"recorded"`
	}
	return []api.Query{
		api.NewLenientQuery[forgetFields, ErasureProgress](api.Spec{Subject: subject.RequestForget}, s.routed(s.erasureRoute())),
		api.NewLenientQuery[partitionRequest, reconcileAnswer](api.Spec{Subject: subject.RequestReconcile}, s.routed(reconcileRoute())),
		s.forwardReportCommand(),
		s.forwardPositionCommand(),
		s.retireForwarderCommand(),
	}
}
