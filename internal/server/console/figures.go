package console

import (
	"time"

	"github.com/usher-audiences/usher/cluster/node"
)

// figures summarize the installation for the console's status line.
type figures struct {
	At         int64         `json:"at"`     // Unix milliseconds
	Recent     int64         `json:"recent"` // the window of the entry and exit counts, in milliseconds
	People     int           `json:"people"` // with an event in the last 5 minutes
	Events     float64       `json:"events"` // per second
	Changes    float64       `json:"changes"`
	Waiting    uint64        `json:"waiting"` // events not read yet
	Latency    *node.Latency `json:"latency,omitempty"`
	Ready      bool          `json:"ready"`
	Nodes      int           `json:"nodes"`
	Silent     int           `json:"silent"`   // nodes that do not respond
	Partitions int           `json:"unserved"` // partitions that are not serving
	Alarms     uint64        `json:"alarms"`
	Rejected   uint64        `json:"rejected"`
	Seen       uint64        `json:"seen"` // events since the nodes started

	// PeopleSince is when the count of People last restarted, in Unix milliseconds, if that
	// was less than 5 minutes ago. A partition's new owner counts from 0.
	PeopleSince int64 `json:"peopleSince,omitempty"`
}

// peopleWindow is the period that a node's count of active users covers.
const peopleWindow = 5 * time.Minute

func figuresOf(s *node.ClusterStatus, now time.Time, recent time.Duration) figures {
	f := figures{
		At: now.UnixMilli(), Recent: recent.Milliseconds(), People: s.Total.Present, Waiting: s.Total.Lag,
		Latency: s.Latency, Ready: s.Ready, Nodes: len(s.Members), Rejected: s.Total.Rejected, Seen: s.Total.Messages,
	}
	if h := s.LastHandOver; h != nil && now.Sub(time.UnixMilli(h.At)) < peopleWindow {
		f.PeopleSince = h.At
	}
	for i := range s.Members {
		f.Events += s.Members[i].Rates.Messages
		f.Changes += s.Members[i].Rates.Transitions
		if !s.Members[i].Answers {
			f.Silent++
		}
	}
	for i := range s.Partitions {
		if s.Partitions[i].State != "serving" {
			f.Partitions++
		}
	}
	for _, n := range s.Alarms {
		f.Alarms += n
	}
	return f
}
