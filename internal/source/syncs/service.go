package syncs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
)

// Config configures a [Service]. The zero value can report and request runs, but has no
// source to read.
type Config struct {
	Engine Engine
	// Secrets are the stored secrets, with this node's key. Default: none.
	Secrets *secret.Store
	Node    string // this node's name
	// Lease is how long after its last renewal another node takes a run over. Default: 10 s.
	Lease  time.Duration
	Logger *slog.Logger
	// Revisions asks the nodes how far they are. Without it, the runs of a model's sync fail.
	Revisions func(context.Context) (Revisions, error)
}

// Service runs and manages the stored syncs. Run and Preview are for nodes; the other methods
// also work on an operator's connection.
type Service struct {
	conn    *bus.Conn
	control *control.Service
	config  Config
	// requested wakes this node's scheduler; the others poll.
	requested chan struct{}
}

// NewService returns a service. It starts nothing.
func NewService(conn *bus.Conn, cfg Config) *Service {
	if cfg.Engine == nil {
		cfg.Engine = noEngine{}
	}
	cfg.Engine = cfg.Engine.WithSecrets(cfg.Secrets)
	cfg.Lease, cfg.Logger = cmp.Or(cfg.Lease, 10*time.Second), cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Service{conn, control.New(conn, control.Config{Logger: cfg.Logger}), cfg, make(chan struct{}, 1)}
}

// Sources returns the connections and directories of this node, and then the stored connections.
func (s *Service) Sources(ctx context.Context) ([]Source, error) {
	all := append([]Source{}, s.config.Engine.Sources()...)
	stored, err := secret.NewStore(s.conn, secret.Keys{}).List(ctx)
	for i := range stored {
		if stored[i].Type != secret.TypeDestination {
			all = append(all, Source{Name: secret.Reference(stored[i].Name), Kind: "connection", Type: stored[i].Type})
		}
	}
	return all, err
}

// DescribeConnection calls [Engine.DescribeConnection].
func (s *Service) DescribeConnection(address string) (kind, host string, err error) {
	return s.config.Engine.DescribeConnection(address)
}

func (s *Service) find(ctx context.Context, name string) (*stored, error) {
	r, err := s.control.Resource(ctx, Kind, name)
	if err != nil {
		return nil, err
	}
	return newStored(r), nil
}

func (s *Service) read(ctx context.Context, name string) (*stored, *record, error) {
	sync, err := s.find(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	data, err := s.conn.Records(recordKind).Find(ctx, name)
	return sync, sync.own(decodeRecord(data)), err
}

// Status returns the status of one sync. The error has [control.CodeNotFound] if there is none.
func (s *Service) Status(ctx context.Context, name string) (*Status, error) {
	sync, r, err := s.read(ctx, name)
	if err != nil {
		return nil, err
	}
	return new(sync.status(r, s.conn.Now())), nil
}

// Statuses returns the status of every sync, by name.
func (s *Service) Statuses(ctx context.Context) ([]Status, error) {
	resources, err := s.control.Resources(ctx, Kind)
	if err != nil || len(resources) == 0 {
		return nil, err
	}
	records, err := s.records(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]Status, len(resources))
	for i := range resources {
		sync := newStored(&resources[i])
		all[i] = sync.status(sync.own(records[sync.Name]), s.conn.Now())
	}
	return all, nil
}

// Ticket identifies a requested run.
type Ticket struct {
	Status *Status // just after the request
	state  string
	number uint64
}

// Request queues a run and records that in the audit log. It begins after any current run,
// and requests that wait together share one run.
func (s *Service) Request(ctx context.Context, actor control.Actor, name string, options RunOptions) (*Ticket, error) {
	sync, err := s.find(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := sync.checkAnnounce(options); err != nil {
		return nil, err
	}
	entry := &control.Entry{Action: "syncs.run", Items: []control.Item{{Kind: Kind, Name: name}}}
	if options != (RunOptions{}) {
		entry.Detail = fmt.Sprintf("full: %t, accept: %t, resend: %t", options.Full, options.Accept, options.Resend)
	}
	if options.Announce {
		entry.Detail += ", announce: true"
	}
	var r *record
	err = s.control.Audited(ctx, actor, entry, func() (err error) {
		r, err = s.edit(ctx, sync, func(r *record) error {
			r.lapse(sync.Version)
			r.Request = options.with(r.Request)
			if sync.model != "" {
				r.RequestVersion = sync.Version
			}
			r.Requested++
			return nil
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	select {
	case s.requested <- struct{}{}:
	default:
	}
	return &Ticket{new(sync.status(r, s.conn.Now())), r.State, r.Requested}, nil
}

// Await returns the requested run, or a later one, once it has finished.
func (s *Service) Await(ctx context.Context, t *Ticket) (*Run, error) {
	for {
		_, r, err := s.read(ctx, t.Status.Name)
		switch {
		case err != nil:
			return nil, err
		case r.State != t.state:
			return nil, control.Refusef(control.CodeNotFound, "sync %q was deleted", t.Status.Name)
		case r.Served >= t.number:
			return r.LastRun, nil
		}
		if retry.Sleep(ctx, pollInterval/5) != nil {
			return nil, ctx.Err()
		}
	}
}

// errorMax bounds the bytes of a stored error.
const errorMax = 1000

func clip(text string) string {
	if len(text) > errorMax {
		return strings.ToValidUTF8(text[:errorMax], "") + "..."
	}
	return text
}

// JoinWarnings returns the warning of a run, short enough to be stored.
func JoinWarnings(warnings []string) string {
	clipped := make([]string, len(warnings))
	for i, warning := range warnings {
		clipped[i] = clip(warning)
	}
	return strings.Join(clipped, "; ")
}
