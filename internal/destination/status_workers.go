package destination

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// A group's workers can be at any node, so each node announces its own. A status adds them up without a request, and
// so does not wait for a node that has died. A node without workers is silent.

const (
	subjectLoads = "usher.destinations.loads"
	loadEvery    = time.Second
	// loadFor is how long an announcement counts.
	loadFor = 3 * loadEvery
)

// Workers counts a group's workers.
type Workers struct {
	Waiting int `json:"waiting" doc:"Those that have asked for a transition."`
	Busy    int `json:"busy" doc:"Those that hold one, and whose ack_wait has not passed."`
}

// load is one node's workers, by group.
type load struct {
	Node   string             `json:"node"`
	Groups map[string]Workers `json:"groups"`

	heard time.Time
}

// loads is the other nodes' latest announcements.
type loads struct {
	mu     sync.Mutex
	byNode map[string]load // nil unless the service runs on a node
}

func (l *loads) hear(now time.Time, announced load) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byNode, func(_ string, old load) bool { return now.Sub(old.heard) > loadFor })
	announced.heard = now
	l.byNode[announced.Node] = announced
}

// sum returns a group's workers at all nodes, given those at this one. It returns nil if this process is no node.
func (l *loads) sum(now time.Time, group string, own Workers) *Workers {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byNode == nil {
		return nil
	}
	for _, other := range l.byNode {
		if now.Sub(other.heard) <= loadFor {
			own.Waiting += other.Groups[group].Waiting
			own.Busy += other.Groups[group].Busy
		}
	}
	return &own
}

func (s *Service) ownWorkers(group string) (own Workers) {
	own.Waiting, own.Busy = s.hub.Load(group)
	return own
}

// ownLoad returns the groups that have workers at this node.
func (s *Service) ownLoad() map[string]Workers {
	groups := make(map[string]Workers)
	listed := s.listed.Load()
	if listed == nil {
		return groups
	}
	for _, d := range listed.all {
		if !d.group() {
			continue
		}
		if own := s.ownWorkers(d.Destination.Name); own != (Workers{}) {
			groups[d.Destination.Name] = own
		}
	}
	return groups
}

// shareLoads exchanges the numbers of workers with the other nodes until stop is called.
func (s *Service) shareLoads() (stop func()) {
	s.loads.mu.Lock()
	s.loads.byNode = make(map[string]load)
	s.loads.mu.Unlock()
	nc := s.conn.NATS()
	sub, err := nc.Subscribe(subjectLoads, func(m *nats.Msg) {
		var announced load
		if json.Unmarshal(m.Data, &announced) == nil && announced.Node != s.id {
			s.loads.hear(time.Now(), announced)
		}
	})
	if err != nil {
		s.log.Warn("this node cannot count the workers at other nodes", "err", err)
		return func() {}
	}
	var last map[string]Workers
	stopAnnouncing := retry.Every(loadEvery, func(time.Time) {
		groups := s.ownLoad()
		if len(groups)+len(last) > 0 && nc.IsConnected() {
			body, _ := json.Marshal(load{Node: s.id, Groups: groups}) // it has no value that can fail
			_ = nc.Publish(subjectLoads, body)                        // the next one replaces it
		}
		last = groups
	})
	return func() {
		stopAnnouncing()
		_ = sub.Unsubscribe() // it fails only on a closed connection
	}
}

// CopyWorkers gives the groups among some statuses the workers that a node has counted.
func CopyWorkers(to, counted []Status) {
	for i := range to {
		same := func(s Status) bool { return s.Name == to[i].Name && s.Kind == to[i].Kind }
		if j := slices.IndexFunc(counted, same); j >= 0 {
			to[i].Workers = counted[j].Workers
		}
	}
}
