package routes

import (
	"context"
	"net/http"
	"slices"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination"
)

// ChannelList is a page of channels.
type ChannelList struct {
	Channels []destination.ChannelStatus `json:"channels" nullable:"false"`
	Next     string                      `json:"next,omitempty" doc:"The next page's after. Absent on the last page."`
}

func (r *controlRoutes) addChannels() {
	action := func(verb, summary, description string) *api.Route {
		return &api.Route{
			ID: verb + "-channel", Method: http.MethodPost, Path: "/v1/channels/{name}/" + verb,
			Summary: summary, Description: description, Scope: auth.Admin, Errors: []int{http.StatusNotFound},
		}
	}
	manage(r, &api.Route{
		ID: "list-channels", Method: http.MethodGet, Path: "/v1/channels", Scope: auth.Read,
		Summary:     "List the channels, and whether they are paused",
		Description: "Their documents are at `/v1/resources/channel`.",
	}, (*call).listChannels)
	manage(r, action("pause", "Pause all campaigns of a channel",
		"No further attempt starts, also of a campaign that is launched later. Tests are still sent."), switchChannel((*destination.Service).PauseChannelAs))
	manage(r, action("resume", "Resume a channel",
		"Entries older than their campaign's `max_age` are skipped. A campaign with a pause of its own stays paused."), switchChannel((*destination.Service).ResumeChannelAs))
	manage(r, action("skip", "Resume a channel without its campaigns' entries up to now", ""), switchChannel((*destination.Service).SkipChannelAs))
}

func (c *call) channels(ctx context.Context) ([]destination.ChannelStatus, error) {
	statuses, err := c.storedDestinations(ctx)
	if err != nil {
		return nil, err
	}
	return c.node.Destinations().Channels(ctx, statuses)
}

func (c *call) listChannels(ctx context.Context, in *Page) (*ChannelList, error) {
	all, err := c.channels(ctx)
	page, next := paginate(*in, all, func(s *destination.ChannelStatus) string { return s.Name })
	return &ChannelList{page, next}, err
}

// switchChannel returns a handler that makes a change, and responds with the channel's status.
func switchChannel(change func(*destination.Service, context.Context, control.Actor, string) error) func(*call, context.Context, *namePath) (*destination.ChannelStatus, error) {
	return func(c *call, ctx context.Context, in *namePath) (*destination.ChannelStatus, error) {
		if err := change(c.node.Destinations(), ctx, c.actor, in.Name); err != nil {
			return nil, err
		}
		all, err := c.channels(ctx)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(s destination.ChannelStatus) bool { return s.Name == in.Name }); i >= 0 {
			return &all[i], nil
		}
		return nil, control.Refusef(control.CodeNotFound, "channel %q was deleted", in.Name)
	}
}
