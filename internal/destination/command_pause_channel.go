package destination

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/pause"
)

// A channel has a switch like a destination's, beside its document, so applying the document leaves it as it is.
// A campaign sends only while both switches are on. Neither changes the other: resuming a channel leaves
// a paused campaign paused, and a campaign that is launched on a paused channel waits.

// ChannelStatus says whether a channel is paused, and what waits on it.
type ChannelStatus struct {
	Name      string    `json:"name"`
	Paused    bool      `json:"paused"`
	PausedAt  time.Time `json:"pausedAt,omitzero"`
	Campaigns int       `json:"campaigns" doc:"The destinations that send on it."`
	Pending   uint64    `json:"pending" doc:"The sum of their pending transitions."`
	Waiting   uint64    `json:"waiting,omitempty" doc:"The sum of their messages that wait for the sending hours."`
}

// loadChannelSwitch returns the switch of a channel that was created at the given time. It is zero without a name.
func (s *Service) loadChannelSwitch(ctx context.Context, name string, created time.Time) (pause.Switch, error) {
	if name == "" {
		return pause.Switch{}, nil
	}
	var state pause.Switch
	_, err := s.conn.Records(pause.Records).GetJSON(ctx, pause.ChannelKey(name), &state)
	if !state.Created.Equal(created) {
		return pause.Switch{}, err
	}
	return state, err
}

// PauseChannelAs stops the attempts of all campaigns on a channel at once, with an audit record.
// Their entries are kept, up to their max_age. Pausing twice is no error.
func (s *Service) PauseChannelAs(ctx context.Context, actor control.Actor, name string) error {
	return s.switchChannel(ctx, actor, "pause", name, func(state *pause.Switch) error {
		if state.Paused {
			return control.ErrUnchanged
		}
		state.Paused = true
		return nil
	})
}

// ResumeChannelAs ends a channel's pause, with an audit record. Resuming twice is no error.
func (s *Service) ResumeChannelAs(ctx context.Context, actor control.Actor, name string) error {
	return s.switchChannel(ctx, actor, "resume", name, func(state *pause.Switch) error {
		if !state.Paused {
			return control.ErrUnchanged
		}
		state.Paused = false
		return nil
	})
}

// SkipChannelAs resumes a channel without its campaigns' entries up to now, with an audit record.
func (s *Service) SkipChannelAs(ctx context.Context, actor control.Actor, name string) error {
	return s.switchChannel(ctx, actor, "skip", name, func(state *pause.Switch) (err error) {
		state.Paused = false
		state.SkipUntil, err = s.serverTime(ctx)
		return err
	})
}

func (s *Service) switchChannel(ctx context.Context, actor control.Actor, action, name string, change func(*pause.Switch) error) error {
	if control.Restricted(ctx) {
		return control.Refusef(control.CodeForbidden, "to %s channel %s requires the scope admin", action, name)
	}
	channel, err := s.control.Resource(ctx, control.KindChannel, name)
	if err != nil {
		return err
	}
	evaluation, err := s.conn.Definitions().Evaluation(ctx)
	if err != nil {
		return err
	}
	if evaluation < pause.ChannelEvaluation {
		return control.Refusef(control.CodeInvalid, "nodes of 0.4.0 would ignore a channel's pause: start a newer node first, or %s each campaign", action)
	}
	entry := &control.Entry{Action: "channels." + action, Items: []control.Item{{Kind: control.KindChannel, Name: name}}}
	return s.control.Audited(ctx, actor, entry, func() error {
		state, err := s.loadChannelSwitch(ctx, name, channel.Created)
		if err != nil {
			return err
		}
		if err := change(&state); err != nil {
			return err
		}
		state.Created, state.At = channel.Created, time.Now()
		data, err := json.Marshal(state)
		if err != nil {
			return err
		}
		return s.conn.Records(pause.Records).Put(ctx, pause.ChannelKey(name), data)
	})
}

// Channels returns the status of the channels, by name. The statuses are those of [Service.Statuses].
func (s *Service) Channels(ctx context.Context, statuses []Status) ([]ChannelStatus, error) {
	channels, err := s.control.Resources(ctx, control.KindChannel)
	if err != nil {
		return nil, err
	}
	all := make([]ChannelStatus, len(channels))
	for i := range channels {
		state, err := s.loadChannelSwitch(ctx, channels[i].Name, channels[i].Created)
		if err != nil {
			return nil, err
		}
		c := ChannelStatus{Name: channels[i].Name, Paused: state.Paused}
		if state.Paused {
			c.PausedAt = state.At.UTC()
		}
		for j := range statuses {
			if statuses[j].Channel == c.Name {
				c.Campaigns++
				c.Pending += statuses[j].Pending
				c.Waiting += statuses[j].Waiting
			}
		}
		all[i] = c
	}
	return all, nil
}

// ResumeChannelCommand returns the command that ends a channel's pause, in backquotes.
func ResumeChannelCommand(name string) string {
	return "`usher destinations resume " + control.Ref{Kind: control.KindChannel, Name: name}.String() + "`"
}

// examineChannels reports the paused channels, including those without a campaign.
func (s *Service) examineChannels(ctx context.Context, statuses []Status) (findings []bus.Finding, err error) {
	channels, err := s.Channels(ctx, statuses)
	for _, c := range channels {
		if !c.Paused {
			continue
		}
		findings = append(findings, bus.Finding{
			Severity: bus.Note, Check: checkName, About: control.Ref{Kind: control.KindChannel, Name: c.Name}.String(),
			Found:  fmt.Sprintf("paused since %s; campaigns: %d, pending: %d", c.PausedAt.Format(time.RFC3339), c.Campaigns, c.Pending),
			Remedy: "run " + ResumeChannelCommand(c.Name) + "; entries that wait longer than their campaign's max_age expire unsent",
		})
	}
	return findings, err
}
