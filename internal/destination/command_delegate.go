package destination

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// A node that lacks a destination's secret or address permission, or a group's workers, leaves a redrive or a test
// to another. It names the destination on subjectVolunteers, and sends the task to the first
// node that responds with its inbox. The others decline with an empty response, so that a slow node is not
// mistaken for one that may not send.
const (
	subjectVolunteers = "usher.destinations.volunteers"
	// volunteerWait covers a node's look-up of the destination and of its host.
	volunteerWait = 2 * callTimeout
	// draftPrefix and a channel's name stand for a destination on it that is not stored.
	draftPrefix = "channel/"
)

// task is a redrive, or with Batch a test request.
type task struct {
	Name  string        `json:"name"`
	Batch []preset.Item `json:"batch,omitempty"`
	Tried []uint64      `json:"tried,omitempty"` // as in a [RedriveCommand]
}

type taskResult struct {
	Redriven Redriven      `json:"redriven"`
	Tried    []uint64      `json:"tried,omitempty"` // as in a [RedriveRound]
	Response *TestResponse `json:"response,omitempty"`
	Error    string        `json:"error,omitempty"`
}

// isRefusal reports whether this node, unlike perhaps another, may not send a request.
func isRefusal(err error) bool {
	return errors.Is(err, preset.ErrPrivate) || errors.Is(err, outbound.ErrSecret)
}

// permitted returns why this node may not send to a destination. It may resolve the host's name.
func (s *Service) permitted(ctx context.Context, cfg *preset.Config) error {
	if cfg.To == preset.Workers && !s.hub.Serves(cfg.Name) {
		return errGroupElsewhere
	}
	sender, err := s.open(*cfg)
	if overHTTP, ok := sender.(*outbound.Sender); ok && err == nil {
		defer overHTTP.Close()
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		err = overHTTP.CheckAddress(ctx)
	}
	return err
}

// delegate has another node perform a task that this one may not. It returns nil, without an
// error, if this node is to try.
func (s *Service) delegate(ctx context.Context, d *stored, t task) (*taskResult, error) {
	if d.invalid != nil || len(s.peers()) < 2 || s.permitted(ctx, &d.Destination) == nil {
		return nil, nil // the attempt reports it
	}
	nc, name := s.conn.NATS(), d.Destination.Name
	if !d.stored() {
		name = draftPrefix + d.Destination.Channel
	}
	volunteer := s.findVolunteer(ctx, name)
	if volunteer == "" {
		return nil, nil
	}
	// The other node's own limit ends a redrive, and its result is still wanted then.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), redriveTimeout+stopGrace+callTimeout)
	defer cancel()
	t.Name = name
	body, _ := json.Marshal(t) // it has no value that can fail
	m, err := nc.RequestWithContext(ctx, volunteer, body)
	result := new(taskResult)
	if err == nil {
		err = json.Unmarshal(m.Data, result)
	}
	if err != nil {
		return nil, fmt.Errorf("ask the node that may send to %s: %w", d.Destination.Name, err)
	}
	if result.Error != "" {
		return nil, errors.New(result.Error)
	}
	return result, nil
}

// findVolunteer returns the inbox of a node that may send to a destination, or "" if all decline or time runs out.
func (s *Service) findVolunteer(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, volunteerWait)
	defer cancel()
	nc := s.conn.NATS()
	responses, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return ""
	}
	defer func() { _ = responses.Unsubscribe() }() // it fails only on a closed connection
	if err := nc.PublishRequest(subjectVolunteers, responses.Subject, []byte(name)); err != nil {
		return ""
	}
	for range s.peers() {
		m, err := responses.NextMsgWithContext(ctx)
		if err != nil {
			return ""
		}
		if len(m.Data) > 0 {
			return string(m.Data)
		}
	}
	return ""
}

// volunteer performs other nodes' tasks until ctx ends.
func (s *Service) volunteer(ctx context.Context) {
	const queueMax = 64
	nc, requests := s.conn.NATS(), make(chan *nats.Msg, queueMax)
	inbox := nc.NewInbox()
	var subscriptions []*nats.Subscription
	defer func() {
		for _, sub := range subscriptions {
			_ = sub.Unsubscribe() // it fails only on a closed connection
		}
	}()
	for _, subject := range []string{inbox, subjectVolunteers} {
		sub, err := nc.ChanSubscribe(subject, requests)
		if err != nil {
			s.log.Warn("this node cannot redrive or test for other nodes", "err", err)
			return
		}
		subscriptions = append(subscriptions, sub)
	}
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-requests:
			running.Go(func() { s.respond(ctx, m, inbox) })
		}
	}
}

func (s *Service) respond(ctx context.Context, m *nats.Msg, inbox string) {
	ctx, cancel := context.WithTimeout(ctx, redriveTimeout)
	defer cancel()
	response := []byte(inbox)
	if m.Subject == inbox {
		result, err := s.perform(ctx, m.Data)
		if err != nil {
			result.Error = err.Error()
		}
		response, _ = json.Marshal(result) // it has no value that can fail
	} else if d, err := s.findDelegated(ctx, string(m.Data)); err != nil || d.invalid != nil || s.permitted(ctx, &d.Destination) != nil {
		response = nil
	}
	_ = m.Respond(response) // if lost, the caller times out
}

func (s *Service) findDelegated(ctx context.Context, name string) (*stored, error) {
	if channel, isDraft := strings.CutPrefix(name, draftPrefix); isDraft {
		return s.draft(ctx, preset.Config{Channel: channel})
	}
	return s.find(ctx, name)
}

func (s *Service) perform(ctx context.Context, request []byte) (result taskResult, err error) {
	var t task
	if err := json.Unmarshal(request, &t); err != nil {
		return result, err
	}
	d, err := s.findDelegated(ctx, t.Name)
	switch {
	case err != nil:
	case len(t.Batch) > 0:
		result.Response, err = s.sendTest(ctx, &d.Destination, t.Batch)
	default:
		result.Redriven, err = s.redriveHere(ctx, d, t.Tried)
		result.Tried = result.Redriven.Round().Tried
	}
	return result, err
}

func (s *Service) redriveHere(ctx context.Context, d *stored, tried []uint64) (Redriven, error) {
	e, err := s.engine(d)
	if err != nil {
		return Redriven{}, control.Refusef(control.CodeInvalid, "destination %s cannot run on this node: %v", d.Destination.Name, err)
	}
	defer e.Close()
	if d.group() {
		return s.redriveGroup(ctx, e, tried)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if d.Destination.Channel != "" {
		check := s.newSwitchCheck(d)
		e.filter.paused = func(ctx context.Context) (bool, error) {
			held, err := check.holds(ctx)
			if held { // the caller's next round has the new settings
				stop()
			}
			return held, err
		}
	}
	return e.Redrive(ctx, tried...)
}
