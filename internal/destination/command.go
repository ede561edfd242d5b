package destination

import (
	"cmp"
	"context"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// The subjects on which operators ask a node to send, because only nodes have
// the secrets, or to discard, because they own the consumers. These requests are not idempotent.
const (
	SubjectTest    = subject.AdminPrefix + "destinations.test"
	SubjectRedrive = subject.AdminPrefix + "destinations.redrive"
	SubjectDiscard = subject.AdminPrefix + "destinations.discard"
)

// redriveTimeout bounds one audited redrive. The caller repeats it for the rest.
const redriveTimeout = 20 * time.Second

func (s *Service) audited(ctx context.Context, actor control.Actor, action, name string, change func(*stored) error) error {
	d, err := s.find(ctx, name)
	if err != nil {
		return err
	}
	if err := authorize(ctx, &d.Destination); err != nil {
		return err
	}
	return s.control.Audited(ctx, actor, auditEntry(action, name), func() error { return change(d) })
}

func auditEntry(action, name string) *control.Entry {
	return &control.Entry{Action: "destinations." + action, Items: []control.Item{{Kind: catalog.Kind, Name: name}}}
}

// authorize leaves the destinations without a channel to administrators.
func authorize(ctx context.Context, cfg *preset.Config) error {
	if cfg.Channel == "" && control.Restricted(ctx) {
		return control.Refusef(control.CodeForbidden, "destination %s has no channel, so this requires the scope admin", cfg.Name)
	}
	return nil
}

// PauseAs is [Service.Pause] with an audit record. Pausing twice is no error.
func (s *Service) PauseAs(ctx context.Context, actor control.Actor, name string) error {
	return s.audited(ctx, actor, "pause", name, func(*stored) error { return s.Pause(ctx, name) })
}

// ResumeAs is [Service.Resume] with an audit record. Resuming twice is no error.
func (s *Service) ResumeAs(ctx context.Context, actor control.Actor, name string) error {
	return s.audited(ctx, actor, "resume", name, func(*stored) error { return s.Resume(ctx, name) })
}

// SkipAs resumes a trigger without the entries up to now, with an audit record.
func (s *Service) SkipAs(ctx context.Context, actor control.Actor, name string) error {
	return s.audited(ctx, actor, "skip", name, func(d *stored) error { return s.skip(ctx, d) })
}

// DiscardAs is [Engine.Discard] with an audit record, for at most 20 seconds. It needs no secret.
func (s *Service) DiscardAs(ctx context.Context, actor control.Actor, name string) (*Discarded, error) {
	var result Discarded
	err := s.audited(ctx, actor, "discard", name, func(d *stored) error {
		e, err := New(s.conn.NATS(), d.Config)
		if err := cmp.Or(d.invalid, err); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, redriveTimeout)
		defer cancel()
		result, err = e.Discard(ctx)
		return err
	})
	return &result, err
}

// RedriveAs is [Service.Redrive] with an audit record, for at most 20 seconds.
func (s *Service) RedriveAs(ctx context.Context, actor control.Actor, name string, tried ...uint64) (*Redriven, error) {
	var result Redriven
	err := s.audited(ctx, actor, "redrive", name, func(*stored) (err error) {
		ctx, cancel := context.WithTimeout(ctx, redriveTimeout)
		defer cancel()
		result, err = s.Redrive(ctx, name, tried...)
		return err
	})
	return &result, err
}

// Command is a request on [SubjectDiscard], and the start of one on [SubjectRedrive] or [SubjectTest].
type Command struct {
	Name string `json:"name"`
	By   string `json:"by,omitempty" maxLength:"200" doc:"The user of the usher command, for the audit log."`
}

// RedriveCommand is a request on [SubjectRedrive].
type RedriveCommand struct {
	Command
	Tried []uint64 `json:"tried,omitempty" doc:"Those of all earlier responses. They are not attempted again."`
}

// TestCommand is a request on [SubjectTest].
type TestCommand struct {
	Command
	TestOptions
}

// Actor returns the caller, for the audit log.
func (c *Command) Actor() control.Actor {
	if c.By == "" {
		return control.Actor{Via: control.ViaNATS}
	}
	return control.Actor{Name: c.By, Kind: "user", Via: control.ViaCLI}
}
