package forward

import (
	"encoding/json"
	"time"

	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// sendPosition tells the installation from when its logs may lack messages, so that a restore can print that time.
// It does not wait: if it is lost, the installation keeps an earlier time.
func (f *Forwarder) sendPosition() {
	if f.usher.identity().ID == "" { // no node has responded yet
		return
	}
	p := forwarding.Position{Stream: f.cfg.Stream, Consumer: f.cfg.Consumer, From: replayTime(f.handled, &f.record)}
	data, _ := json.Marshal(p) // it has no value that can fail
	_ = f.usher.nc.PublishRequest(forwarding.SubjectPosition, f.usher.nc.NewInbox(), data)
}

// replayTime returns the --start-time that leads back to a position.
func replayTime(at position, r *record) time.Time {
	beganAtTheEnd := !r.Placed && at.Seq < r.FirstStart
	switch {
	case at.Stored.Unix() <= 0: // the stream has had no message
		return time.Unix(0, 0).UTC()
	case beganAtTheEnd: // the message of that time is history, which must not be forwarded
		return at.Stored.Add(time.Nanosecond).UTC()
	default:
		return at.Stored.UTC()
	}
}
