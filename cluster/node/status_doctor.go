package node

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/semaphore"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/report/doctor"
	"github.com/usher-audiences/usher/rules/membership"
)

// Examine runs the checks of `usher doctor` with the node's credentials. The server checks use separate
// connections: see [bus.Examine].
func (n *Node) Examine(ctx context.Context) []bus.Finding {
	return n.examine(ctx, doctor.NewSite(n.Control()))
}

func (n *Node) examine(ctx context.Context, site *doctor.Site) []bus.Finding {
	c := n.connConfig
	if n.server != nil {
		_, address, _ := strings.Cut(n.server.ClientURL(), "://")
		c.URL = "nats://" + address // only a label: the connection is in-process
	}
	return site.ExamineAll(ctx, c, n.destinations)
}

// Examination is the result of the checks of `usher doctor`, run with a node's credentials.
type Examination struct {
	At       time.Time     `json:"at"`
	Findings []bus.Finding `json:"findings"`
}

// doctorCacheFor is how long an examination is reused.
const doctorCacheFor = 2 * time.Second

// doctorCache holds the last examination, and allows one to run at a time.
type doctorCache struct {
	slot *semaphore.Weighted
	last Examination
	site *doctor.Site // has a cache of its own, which the console's pages share
}

func newDoctorCache(n *Node) doctorCache {
	return doctorCache{slot: semaphore.NewWeighted(1), site: doctor.NewSite(n.Control())}
}

type doctorRequest struct {
	Audience membership.AudienceKey `json:"audience,omitempty" doc:"Return only the warnings and errors of the definitions, events and destinations that affect this audience."`
}

// Doctor asks a node to check the servers and the installation.
func Doctor(ctx context.Context, nc *nats.Conn) (*Examination, error) {
	return ask[Examination](ctx, nc, subject.RequestDoctor, struct{}{}, timeouts{attempt: 15 * time.Second, total: time.Minute})
}

func (s *services) doctor(ctx context.Context, body []byte) (any, error) {
	e := &s.doctorCache
	var r doctorRequest
	_ = json.Unmarshal(body, &r) // the query has always accepted any body
	if r.Audience != "" {
		findings, err := e.site.Affecting(ctx, r.Audience, s.node.destinations.Examine(ctx))
		return Examination{time.Now(), findings}, err
	}
	if err := e.slot.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer e.slot.Release(1)
	if time.Since(e.last.At) > doctorCacheFor {
		findings := s.node.examine(ctx, e.site)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		e.last = Examination{time.Now(), findings}
	}
	return e.last, nil
}
