package node

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/semaphore"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An author asks about a draft before applying it: who would enter and exit (an impact preview), what it would have
// done in the past (a backtest), and what it costs to evaluate. A node computes these from stored data, and changes no
// membership.

// Draft holds proposed definitions, as YAML or JSON.
type Draft struct {
	Definitions string `json:"definitions"`
	Prune       bool   `json:"prune,omitempty"` // delete all others
	// MovesOnly lets a preview omit the conditions, the example users and the audiences that the change cannot move.
	MovesOnly bool `json:"movesOnly,omitempty"`
	// Quick lets a preview job end with an estimate, marked rough, if counting a large installation takes over 4 s.
	Quick bool `json:"quick,omitempty"`
	// Channel names a stored channel. A member then also lacks a draft's carried fields if the channel cannot use their
	// address, and a backtest counts the messages that a campaign on it would have sent.
	Channel string `json:"channel,omitempty"`
}

// previewRequest is the request on usher.preview, for a draft's impact on one partition. Each partition is a
// uniform sample of all users, and any node can count any of them.
type previewRequest struct {
	Draft
	Partition int `json:"partition" required:"false"`
	// Estimate requests a fast result, which omits anonymous history and samples a large partition.
	Estimate bool `json:"estimate,omitempty"`
	// Spread requests the distribution of one condition's values in a single draft. It is the condition's
	// index in the response's conditions.
	Spread *int `json:"spread,omitempty"`
	// Since requests a backtest of a single draft up to Until. Both are Unix milliseconds.
	Since int64 `json:"since,omitempty"`
	Until int64 `json:"until,omitempty"`
	// Count requests all partitions, as a job with this client-chosen name. The response comes promptly with
	// the result so far. To poll, repeat the request with the response's Done.
	Count string `json:"count,omitempty"`
	Done  int    `json:"done,omitempty"`
}

// previewResendAfter is the wait for a response before a poll is sent again. If one of two nodes is frozen, each
// attempt is lost with probability 1/2, and one failed poll among hundreds fails the preview. So a poll needs
// dozens of attempts. Duplicates are cheap: they read the same job.
const previewResendAfter = queryTimeout / 4

// Preview runs an impact preview of a draft, and calls tell with each partial result. A frozen node does not
// stall it.
func Preview(ctx context.Context, nc *nats.Conn, d Draft, tell func(*recorded.Forecast)) error {
	for r := (previewRequest{Draft: d, Count: rand.Text()}); ; {
		all, err := ask[recorded.Forecast](ctx, nc, subject.RequestPreview, r, timeouts{attempt: previewResendAfter, total: 10 * time.Second})
		if err != nil {
			return err
		}
		tell(all)
		r.Done = all.Done
		if all.Done == all.Of {
			return nil
		}
	}
}

// previewer allows one partition to be counted at a time, because that loads all of its users. It caches the
// last compiled draft.
type previewer struct {
	slot         *semaphore.Weighted
	backtestSlot *semaphore.Weighted // a separate slot for backtests, which read a whole log and must not delay an apply
	draft        Draft
	spread       int               // the requested condition; -1 for none
	preview      *recorded.Preview // nil until the first request
}

func (s *services) preview(ctx context.Context, body []byte) (any, error) {
	var r previewRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: want {\"definitions\": \"audience: ...\", \"partition\": 0}: %w", errRequest, err)
	}
	if r.Count != "" {
		return s.routePoll(ctx, &r, body)
	}
	if r.Since > 0 && r.Until <= r.Since {
		return nil, fmt.Errorf("%w: until must be after since", errRequest)
	}
	if r.Partition < 0 || r.Partition >= s.node.installation.Partitions {
		return nil, fmt.Errorf("%w: there is no partition %d", errRequest, r.Partition)
	}
	drafts, err := control.ParseDrafts(ctx, s.node.conn, r.Definitions)
	if err != nil {
		return nil, draftError(err)
	}
	if r.Since > 0 {
		return s.backtest(ctx, drafts, &r)
	}
	f := &s.previewer
	if err := f.slot.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer f.slot.Release(1)
	newest, err := s.node.conn.Definitions().Newest(ctx)
	if err != nil {
		return nil, err
	}
	spread := -1
	if r.Spread != nil {
		spread = *r.Spread
	}
	if f.preview == nil || f.draft != r.Draft || f.spread != spread || f.preview.Newest() != newest {
		if f.preview, err = s.compile(ctx, drafts, &r); err != nil {
			f.preview = nil
			return nil, draftError(err)
		}
		f.draft, f.spread = r.Draft, spread
	}
	if err := s.setChannel(ctx, f.preview, r.Channel); err != nil {
		return nil, err
	}
	if r.Estimate {
		return f.preview.Estimate(ctx, r.Partition)
	}
	return f.preview.Count(ctx, r.Partition)
}

func (s *services) recorded(ctx context.Context) (*recorded.Installation, error) {
	installation, err := recorded.Of(ctx, s.node.conn)
	if err == nil {
		installation.InForce = s.node.activeRules
	}
	return installation, err
}

func (s *services) compile(ctx context.Context, drafts []*audience.Definition, r *previewRequest) (*recorded.Preview, error) {
	installation, err := s.recorded(ctx)
	if err != nil {
		return nil, err
	}
	if r.Spread == nil && r.MovesOnly {
		return installation.Moves(ctx, drafts, r.Prune)
	}
	if r.Spread == nil {
		return installation.Preview(ctx, drafts, r.Prune)
	}
	draft, err := singleAudience(drafts)
	if err != nil {
		return nil, err
	}
	preview, err := installation.Spread(ctx, draft, *r.Spread)
	if errors.Is(err, recorded.ErrNoCondition) {
		err = fmt.Errorf("%w: %w", errRequest, err)
	}
	return preview, err
}

func (s *services) backtest(ctx context.Context, drafts []*audience.Definition, r *previewRequest) (any, error) {
	draft, err := singleAudience(drafts)
	if err != nil {
		return nil, err
	}
	if err := s.previewer.backtestSlot.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.previewer.backtestSlot.Release(1)
	installation, err := s.recorded(ctx)
	if err != nil {
		return nil, err
	}
	if r.Channel == "" {
		f, err := installation.Hindsight(ctx, draft, r.Partition, r.Since, r.Until)
		return f, draftError(err)
	}
	policy, err := s.channelPolicy(ctx, r.Channel)
	if err != nil {
		return nil, err
	}
	f, err := installation.BacktestCampaign(ctx, draft, r.Partition, r.Since, r.Until, policy.Limit, policy.Within)
	return f, draftError(err)
}

// parseSingleDraft parses a draft of exactly one audience.
func parseSingleDraft(definitions string) (*audience.Definition, error) {
	drafts, err := rules.Parse("", []byte(definitions))
	if err != nil {
		return nil, draftError(err)
	}
	return singleAudience(drafts)
}

// singleAudience returns an error unless the drafts are exactly one audience.
func singleAudience(drafts []*audience.Definition) (*audience.Definition, error) {
	if len(drafts) != 1 {
		return nil, fmt.Errorf("%w: %d audiences are defined, expected one", errRequest, len(drafts))
	}
	if !drafts[0].IsAudience() {
		return nil, fmt.Errorf("%w: %s is defined, expected an audience", errRequest, drafts[0].Audience)
	}
	return drafts[0], nil
}

// draftError marks mistakes in a draft as an invalid request.
func draftError(err error) error {
	var wrong audience.Diagnostics
	if errors.As(err, &wrong) {
		return fmt.Errorf("%w: %w", errRequest, wrong)
	}
	return err
}

// costRequest is the request on usher.cost, for an active audience or a single draft.
type costRequest struct {
	Audience    membership.AudienceKey `json:"audience,omitempty"`
	Definitions string                 `json:"definitions,omitempty"`
}

// costTimeout is how long a cost measurement may take before the request is sent again.
const costTimeout = 30 * time.Second

// Cost measures an audience's cost on the latest events. The error wraps [actors.ErrAudience] if there is no
// such audience.
func Cost(ctx context.Context, nc *nats.Conn, key membership.AudienceKey) (*recorded.Cost, error) {
	return ask[recorded.Cost](ctx, nc, subject.RequestCost, costRequest{Audience: key}, timeouts{attempt: costTimeout, total: 4 * costTimeout})
}

func (s *services) cost(ctx context.Context, body []byte) (any, error) {
	var r costRequest
	if err := json.Unmarshal(body, &r); err != nil || (r.Audience == "") == (r.Definitions == "") {
		return nil, fmt.Errorf("%w: want {\"audience\": ...} or {\"definitions\": \"audience: ...\"}", errRequest)
	}
	var draft *audience.Definition
	if r.Definitions != "" {
		var err error
		if draft, err = parseSingleDraft(r.Definitions); err != nil {
			return nil, err
		}
	}
	f := &s.previewer
	if err := f.slot.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer f.slot.Release(1)
	installation, err := s.recorded(ctx)
	if err != nil {
		return nil, err
	}
	c, err := installation.Cost(ctx, r.Audience, draft)
	return c, draftError(err)
}
