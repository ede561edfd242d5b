package routes

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/rules/membership"
)

// DestinationList is a page of destinations.
type DestinationList struct {
	Destinations []destination.Status `json:"destinations"`
	Next         string               `json:"next,omitempty" doc:"The next page's after. Absent on the last page."`
}

func (r *controlRoutes) addDestinations() {
	r.addChannels()
	action := func(verb, summary, description string) *api.Route {
		return &api.Route{
			ID: verb + "-destination", Method: http.MethodPost, Path: "/v1/destinations/{name}/" + verb,
			Summary: summary, Description: description, Scope: auth.Admin, Errors: []int{http.StatusNotFound},
		}
	}
	campaignAction := func(verb, summary, description string) *api.Route {
		route := action(verb, summary, strings.TrimSpace(description+" A destination without a channel requires the scope admin."))
		route.Scope = auth.Edit
		return route
	}
	manage(r, &api.Route{
		ID: "list-destinations", Method: http.MethodGet, Path: "/v1/destinations", Scope: auth.Read,
		Summary:     "List the stored destinations with their state and counts",
		Description: "Their documents are at `/v1/resources/destination`.",
	}, (*call).listDestinations)
	manage(r, &api.Route{
		ID: "get-destination-activity", Method: http.MethodGet, Path: "/v1/destinations/{name}/activity", Scope: auth.Read,
		Summary: "Show a destination's outcomes over time, and its latest deliveries", Errors: []int{http.StatusNotFound},
		Description: "It covers the retained outcomes, each at the time of its last attempt.",
	}, (*call).destinationActivity)
	manage(r, campaignAction("test", "Send a test request to a destination",
		"The node that responds sends it, with its secrets. A failed delivery is reported in `response`."), (*call).testDestination)
	manage(r, campaignAction("pause", "Pause a destination", "Requests stop within about a second. Its transitions are kept."), switchDestination((*destination.Service).PauseAs))
	manage(r, campaignAction("resume", "Resume a paused or disabled destination", "It stays paused while its channel is."), switchDestination((*destination.Service).ResumeAs))
	manage(r, campaignAction("skip", "Resume a trigger without its entries up to now",
		"This includes the entries of past deadlines that the nodes have yet to notice, as after a restore."), switchDestination((*destination.Service).SkipAs))
	manage(r, action("discard", "Delete a destination's dead letters without sending them", "It works for at most 20 seconds. Repeat it while `left` falls."),
		(*call).discardDestination)
	manage(r, action("redrive", "Retry a destination's dead letters", "It works for at most 20 seconds. Repeat it while `untried` falls."),
		(*call).redriveDestination)
	manage(r, &api.Route{
		ID: "preview-destination", Method: http.MethodPost, Path: "/v1/destinations/preview", Scope: auth.Edit,
		Summary: "Show the request that a destination's document would send", Errors: []int{http.StatusNotFound},
		Description: "Nothing is stored, and nothing is sent without `sendTo`. A destination without a channel requires the scope admin.",
	}, (*call).previewDestination)
	manage(r, &api.Route{
		ID: "list-deliveries", Method: http.MethodPost, Path: "/v1/deliveries", Scope: auth.Read,
		Summary:     "List a user's recent deliveries, skips and failures",
		Description: "At most 100, newest first, of the stored destinations. An outcome appears within about a second.",
	}, (*call).listDeliveries)
	manage(r, &api.Route{
		ID: "list-consumers", Method: http.MethodGet, Path: "/v1/consumers", Scope: auth.Admin,
		Summary:     "List the clients' durable consumers with their backlog and dead letters",
		Description: "A NATS subscriber who knows a consumer's name can read from it.",
	}, (*call).listConsumers)
}

type consumerList struct {
	Consumers []destination.Consumer `json:"consumers"`
	Next      string                 `json:"next,omitempty" doc:"The next page's after. Absent on the last page."`
}

func (c *call) listConsumers(ctx context.Context, in *Page) (*consumerList, error) {
	all, err := destination.Consumers(ctx, c.node.Conn().NATS())
	page, next := paginate(*in, all, func(c *destination.Consumer) string { return c.Name })
	return &consumerList{Consumers: page, Next: next}, err
}

type previewDestinationRequest struct {
	Text string          `json:"text" minLength:"1" doc:"One destination, as YAML or JSON, and any definitions that it needs."`
	Key  string          `json:"key,omitempty" doc:"Use this user's latest transition. Default: an invented entry."`
	Data json.RawMessage `json:"data,omitempty" doc:"An object with the carried values of the invented entry. The others get examples, and null leaves one out."`

	Attributes membership.Values `json:"attributes,omitempty" doc:"The attributes of the invented entry's recipient, likewise."`
	SendTo     string            `json:"sendTo,omitempty" doc:"Also send the request, to this test address of the destination's channel."`
}

type destinationPreview struct {
	destination.TestResult
	Findings []Finding `json:"findings" nullable:"false" doc:"Likely mistakes."`
}

func (c *call) previewDestination(ctx context.Context, in *struct{ Body previewDestinationRequest }) (*destinationPreview, error) {
	d, err := c.parse([]byte(in.Body.Text))
	if err != nil {
		return nil, err
	}
	if len(d.Resources) != 1 || d.Resources[0].Kind != catalog.Kind {
		return nil, control.Refusef(control.CodeInvalid, "the text must be one destination")
	}
	spec := &d.Resources[0].Spec
	cfg, err := catalog.Parse("text", spec.JSON)
	if err != nil {
		return nil, err
	}
	options := destination.TestOptions{Key: in.Body.Key, Data: in.Body.Data, Attributes: in.Body.Attributes, SendTo: in.Body.SendTo, Drafts: d.Definitions}
	result, err := c.node.Destinations().Preview(ctx, c.actor, cfg, options)
	if err != nil {
		return nil, unrepeatable(err)
	}
	warnings := spec.Warnings
	if plan, err := c.Apply(ctx, c.actor, &control.Request{Documents: d, DryRun: true}); err == nil { // the audience need not exist yet
		review, _ := c.Review(ctx, plan) // advice must not prevent the preview
		warnings = append(warnings, review.Warnings...)
	}
	return &destinationPreview{*result, Findings("warning", warnings)}, nil
}

type deliveriesRequest struct {
	Keys []membership.UserKey `json:"keys" minItems:"1" maxItems:"40" nullable:"false" doc:"The user's key, and any ids that were merged into it."`
}

type deliveryList struct {
	Deliveries []destination.Delivery `json:"deliveries" nullable:"false"`
}

func (c *call) listDeliveries(ctx context.Context, in *struct{ Body deliveriesRequest }) (*deliveryList, error) {
	found, err := c.node.Destinations().Deliveries(ctx, (&UserKeys{in.Body.Keys}).distinct())
	return &deliveryList{found}, err
}

func (c *call) destinationActivity(ctx context.Context, in *namePath) (*destination.Activity, error) {
	return c.node.Destinations().Activity(ctx, in.Name)
}

// storedDestinations leaves out webhooks: their names give access to their consumers.
func (c *call) storedDestinations(ctx context.Context) ([]destination.Status, error) {
	all, err := c.node.Destinations().Statuses(ctx)
	return slices.DeleteFunc(all, func(s destination.Status) bool { return s.Kind != destination.KindStored }), err
}

func (c *call) listDestinations(ctx context.Context, in *Page) (*DestinationList, error) {
	all, err := c.storedDestinations(ctx)
	page, next := paginate(*in, all, func(s *destination.Status) string { return s.Name })
	return &DestinationList{page, next}, err
}

// switchDestination returns a handler that makes a change, and responds with the destination's status.
func switchDestination(change func(*destination.Service, context.Context, control.Actor, string) error) func(*call, context.Context, *namePath) (*destination.Status, error) {
	return func(c *call, ctx context.Context, in *namePath) (*destination.Status, error) {
		if err := change(c.node.Destinations(), ctx, c.actor, in.Name); err != nil {
			return nil, err
		}
		all, err := c.storedDestinations(ctx)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(s destination.Status) bool { return s.Name == in.Name }); i >= 0 {
			return &all[i], nil
		}
		return nil, control.Refusef(control.CodeNotFound, "destination %q was deleted", in.Name)
	}
}

func (c *call) testDestination(ctx context.Context, in *namedBody[*destination.TestOptions]) (*destination.TestResult, error) {
	if in.Body == nil {
		in.Body = new(destination.TestOptions)
	}
	result, err := c.node.Destinations().Test(ctx, c.actor, in.Name, in.Body)
	return result, unrepeatable(err)
}

func (c *call) redriveDestination(ctx context.Context, in *namePath) (*destination.Redriven, error) {
	result, err := c.node.Destinations().RedriveAs(ctx, c.actor, in.Name)
	return result, unrepeatable(err)
}

// unrepeatable reports a failure as 500 instead of 503, on which clients would send again.
func unrepeatable(err error) error {
	if err == nil || control.CodeOf(err) != "" {
		return err
	}
	return api.Errorf(http.StatusInternalServerError, api.CodeInternal, "%v", err)
}

func (c *call) discardDestination(ctx context.Context, in *namePath) (*destination.Discarded, error) {
	result, err := c.node.Destinations().DiscardAs(ctx, c.actor, in.Name)
	return result, unrepeatable(err)
}
