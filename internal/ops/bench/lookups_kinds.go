package bench

import (
	"bytes"
	"fmt"

	"github.com/usher-audiences/usher/bus/subject"
)

// The rows that [LookupSettings.Rows] selects from. Every run has the two baselines.
const (
	RowMembership = "membership" // of an active visitor, over NATS
	RowProfile    = "profile"    // of an active visitor, over NATS
	RowIdle       = "idle"       // the profile of a user who is compressed in memory
	RowUnknown    = "unknown"    // the profile of a key that has never sent anything
	RowFlag       = "flag"       // one OpenFeature flag, from a node's HTTP address
	RowPage       = "page"       // all flags, from a gateway
)

// LookupRows returns the rows that can be selected, in the order in which they run.
func LookupRows() []string {
	return []string{RowMembership, RowProfile, RowIdle, RowUnknown, RowFlag, RowPage}
}

// lookupKind is what a row sends, and where.
type lookupKind struct {
	name, title string
	baseline    bool // for the kinds that follow it
	// addresses, if set, are the HTTP servers that share the requests, which send token. Otherwise they go to NATS.
	addresses []string
	token     string
	// request returns the request with a number.
	request func(n int) lookupRequest
}

// lookupRequest is one request, with a text that its response must contain a number of times.
type lookupRequest struct {
	target, body string // the target is a subject or a path
	want         string
	times        int
}

// lookUp sends the request with a number, and checks its response.
func (k *lookupKind) lookUp(c lookupClient, n int) error {
	r := k.request(n)
	response, err := c.roundTrip(r.target, r.body)
	if err != nil {
		return err
	}
	if got := bytes.Count(response, []byte(r.want)); got != r.times {
		return fmt.Errorf("%w: the response to %s has %s %d times, expected %d: %.500s", errInvalid, r.body, r.want, got, r.times, response)
	}
	return nil
}

const (
	flagsPath = "/ofrep/v1/evaluate/flags"
	// noPosition is in the profile of a key without a history.
	noPosition = `"position":"0-0-0"`
)

func (s *lookupSite) kinds() []lookupKind {
	var operators, gateways []string
	for _, n := range s.in.nodes {
		operators, gateways = append(operators, n.http), append(gateways, n.gateway)
	}
	constant := []string{s.constant.gateway.Address}
	return []lookupKind{
		{name: "nats", title: "A constant over NATS", baseline: true, request: s.constantOverNATS},
		{name: RowMembership, title: "An active visitor's membership", request: s.membership},
		{name: RowProfile, title: "An active visitor's profile", request: s.activeProfile},
		{name: RowIdle, title: "An idle user's profile", request: s.idleProfile},
		{name: RowUnknown, title: "An unknown key's profile", request: unknownProfile},
		{name: "http", title: "A constant over HTTP", baseline: true, request: s.constantOverHTTP, addresses: constant, token: s.token},
		{name: RowFlag, title: "One flag, from a node", request: s.oneFlag, addresses: operators, token: s.token},
		{name: RowPage, title: "All flags, from a gateway", request: s.allFlags, addresses: gateways, token: s.writeKey},
	}
}

func (s *lookupSite) activeKey(n int) string { return s.active[n%len(s.active)] }

// audienceFor returns the audience of the request with a number. It differs on each pass over the visitors.
func (s *lookupSite) audienceFor(n int) string {
	return s.audiences[(n+n/len(s.active))%len(s.audiences)]
}

func keyBody(key string) string  { return `{"key":"` + key + `"}` }
func flagBody(key string) string { return `{"context":{"targetingKey":"` + key + `"}}` }

func (s *lookupSite) constantOverNATS(n int) lookupRequest {
	return lookupRequest{target: constantSubject, body: keyBody(s.activeKey(n)), want: constantResponse, times: 1}
}

func (s *lookupSite) constantOverHTTP(n int) lookupRequest {
	return lookupRequest{target: flagsPath, body: flagBody(s.activeKey(n)), want: constantResponse, times: 1}
}

func (s *lookupSite) membership(n int) lookupRequest {
	body := `{"audience":"` + s.audienceFor(n) + `","key":"` + s.activeKey(n) + `"}`
	return lookupRequest{target: subject.RequestMembers, body: body, want: `"member":`, times: 1}
}

func (s *lookupSite) activeProfile(n int) lookupRequest { return knownProfile(s.activeKey(n)) }
func (s *lookupSite) idleProfile(n int) lookupRequest   { return knownProfile(s.idle[n%len(s.idle)]) }

func knownProfile(key string) lookupRequest {
	return lookupRequest{target: subject.RequestProfile, body: keyBody(key), want: noPosition, times: 0}
}

func unknownProfile(n int) lookupRequest {
	return lookupRequest{target: subject.RequestProfile, body: keyBody(anonymousID("unknown", n)), want: noPosition, times: 1}
}

func (s *lookupSite) oneFlag(n int) lookupRequest {
	return lookupRequest{target: flagsPath + "/" + s.audienceFor(n), body: flagBody(s.activeKey(n)), want: `"variant":`, times: 1}
}

func (s *lookupSite) allFlags(n int) lookupRequest {
	return lookupRequest{target: flagsPath, body: flagBody(s.activeKey(n)), want: `"variant":`, times: s.Audiences}
}
