package usher

import (
	"sync/atomic"

	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// doubts holds a client's reasons to check its server. Without one it sends no check, because an application
// may have thousands of clients.
type doubts struct {
	failedSubject atomic.Pointer[string] // of a publish since the last check
	lookupFailed  atomic.Bool            // since the last check
	// listens is set once the client has watched or consumed: a cut-off server looks like a quiet audience.
	listens atomic.Bool
}

func (d *doubts) publishFailed(subject string) { d.failedSubject.Store(&subject) }

// check returns the check that is due, or nil. The client's own calls show which one its role permits.
func (d *doubts) check() natslink.Check {
	if subject := d.failedSubject.Swap(nil); subject != nil {
		return natslink.ReachLog(*subject)
	}
	if d.lookupFailed.Swap(false) || d.listens.Load() {
		return natslink.ReachLeader
	}
	return nil
}
