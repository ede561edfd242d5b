package forward

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

const (
	// reportEvery is the least time between two reports of one reason.
	reportEvery = 10 * time.Second
	// reportTimeout is how long live events wait for a report.
	reportTimeout = time.Second
)

// usher is the installation, as far as its nodes respond. It is safe for concurrent use.
type usher struct {
	nc    *nats.Conn
	log   *slog.Logger
	known atomic.Pointer[forwarding.Identity]
}

// identity returns the latest response, or the zero value.
func (u *usher) identity() forwarding.Identity {
	if known := u.known.Load(); known != nil {
		return *known
	}
	return forwarding.Identity{}
}

// identify asks a node for the installation's identity, and remembers it.
func (u *usher) identify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	identity, err := u.askIdentity(ctx)
	if err == nil {
		u.known.Store(&identity)
	}
	return err
}

// awaitIdentity asks until a node responds or ctx ends.
func (u *usher) awaitIdentity(ctx context.Context) error {
	for u.identify(ctx) != nil {
		if err := retry.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
	return nil
}

func (u *usher) askIdentity(ctx context.Context) (identity forwarding.Identity, err error) {
	data, err := u.request(ctx, forwarding.SubjectIdentity, nil)
	if err == nil {
		err = json.Unmarshal(data, &identity)
	}
	return identity, err
}

func (u *usher) request(ctx context.Context, subject string, body []byte) ([]byte, error) {
	m, err := u.nc.RequestWithContext(ctx, subject, body)
	if err != nil {
		return nil, err
	}
	if text := m.Header.Get(micro.ErrorHeader); text != "" {
		return nil, errors.New(text)
	}
	return m.Data, nil
}

// report has a node store a report, or else leaves it for the next node.
func (u *usher) report(ctx context.Context, r *forwarding.Report) error {
	ctx = context.WithoutCancel(ctx) // or a stop would send it twice
	asking, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	_, err := u.request(asking, forwarding.SubjectReport, r.Encode())
	if err == nil || r.Reason == forwarding.OtherMapping { // that one is repeated while it applies
		return nil
	}
	if err := u.nc.Publish(forwarding.SubjectQueuedReport, r.Encode()); err != nil {
		return err
	}
	flushing, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return u.nc.FlushWithContext(flushing)
}

// note is one addition to a report.
type note struct {
	reason    forwarding.Reason
	sequences forwarding.Range // zero for a fault that concerns no messages
}

// reports collects the notes of each reason, and sends them together.
type reports struct {
	usher   *usher
	cfg     *Config
	pending map[forwarding.Reason]*forwarding.Report
	triedAt map[forwarding.Reason]time.Time
	// pausedUntil keeps an installation that does not respond from delaying events once for each reason.
	pausedUntil time.Time
}

func newReports(u *usher, cfg *Config) *reports {
	return &reports{usher: u, cfg: cfg, pending: map[forwarding.Reason]*forwarding.Report{}, triedAt: map[forwarding.Reason]time.Time{}}
}

func (r *reports) wants(reason forwarding.Reason) bool {
	return !slices.Contains(r.cfg.NoReport, reason)
}

func (r *reports) add(n note) {
	if !r.wants(n.reason) {
		return
	}
	report := r.pending[n.reason]
	if report == nil {
		report = &forwarding.Report{Stream: r.cfg.Stream, Consumer: r.cfg.Consumer, Reason: n.reason}
		r.pending[n.reason] = report
	}
	if n.sequences != (forwarding.Range{}) {
		report.Add(n.sequences)
	}
}

// send sends the reports that are due. The first of a reason is due at once.
func (r *reports) send(ctx context.Context) {
	for reason := range r.pending {
		began := time.Now()
		if began.Before(r.pausedUntil) || began.Sub(r.triedAt[reason]) < reportEvery {
			continue
		}
		r.sendOne(ctx, reason)
		if time.Since(began) >= reportTimeout {
			r.pausedUntil = time.Now().Add(reportEvery)
		}
	}
}

func (r *reports) sendAll(ctx context.Context) {
	for reason := range r.pending {
		r.sendOne(ctx, reason)
	}
}

func (r *reports) sendOne(ctx context.Context, reason forwarding.Reason) {
	report := r.pending[reason]
	r.triedAt[reason] = time.Now()
	attrs := []any{"reason", reason, "found", report.String(), "remedy", reason.Remedy()}
	if err := r.usher.report(ctx, report); err != nil {
		r.usher.log.Warn("could not report a problem yet", append(attrs, "err", err)...)
		return
	}
	r.usher.log.Warn("reported a problem", attrs...)
	delete(r.pending, reason)
}
