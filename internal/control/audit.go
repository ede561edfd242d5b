package control

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// The audit log is a ring in the definitions bucket, which every role that may make a
// change may write, and which backups include:
//
//	audit.head       the number of the newest record
//	audit.<slot>     a record; slot is its number modulo AuditMax
//
// A record is stored before its change, as unconfirmed, and is completed or voided after
// it. So a change whose record cannot be stored is not made, and a crash leaves a record.

const (
	// AuditMax is how many records are retained. The oldest are overwritten.
	AuditMax = 100_000
	// itemsMax is how many items one record lists.
	itemsMax = 100
	// finishTimeout bounds the completion of a record, which outlives its request.
	finishTimeout = 30 * time.Second

	auditKind = "audit"
	auditHead = "head"
)

// Entry describes a change. It must hold no secret and no user id.
type Entry struct {
	Action   string `json:"action" example:"definitions.apply" doc:"What was done, as OBJECT.VERB."`
	Items    []Item `json:"items,omitempty" doc:"What changed; at most 100 are listed."`
	Omitted  int    `json:"omitted,omitempty" doc:"How many more items changed."`
	Revision uint64 `json:"revision,omitempty" doc:"The revision of the definitions that the change created."`
	Detail   string `json:"detail,omitempty" doc:"A summary for people."`
}

// Item is one object that a change affects.
type Item struct {
	Kind    string `json:"kind" example:"audience"`
	Name    string `json:"name"`
	Change  string `json:"change,omitempty" enum:"added,changed,removed,unchanged"`
	Version uint64 `json:"version,omitempty" doc:"The version after the change; of a removed object, its last."`
}

// The values of [Item.Change].
const (
	Added     = "added"
	Changed   = "changed"
	Removed   = "removed"
	Unchanged = "unchanged"
)

// AuditRecord says who changed what, and when.
type AuditRecord struct {
	ID    uint64    `json:"id" doc:"Increases with each record. There may be gaps."`
	Time  time.Time `json:"time" doc:"When the change began, by the NATS server's clock."`
	Actor Actor     `json:"actor"`
	Entry
	Unconfirmed bool `json:"unconfirmed,omitempty" doc:"The change is still running, or was interrupted and may be stored wholly or in part."`
}

type storedAudit struct {
	AuditRecord
	Void bool `json:"void,omitempty"` // nothing was changed after all
}

type auditCounter struct {
	ID uint64 `json:"id"`
	// Writer makes each write distinct, as [bus.Records.Swap] needs to recognize its own.
	Writer string `json:"writer"`
}

// ErrUnchanged is returned by the function given to [Service.Audited] when it found nothing to do.
var ErrUnchanged = errors.New("nothing was changed")

// Audited runs change and records it. It does not call change if the record cannot be
// stored. Change may complete the entry. If it returns [ErrUnchanged] or an error with a
// [Code], the record is dropped; after any other error it stays, marked unconfirmed.
// ErrUnchanged is not passed on.
func (s *Service) Audited(ctx context.Context, actor Actor, entry *Entry, change func() error) error {
	record, revision, err := s.appendAudit(ctx, actor, entry, true)
	if err != nil {
		return fmt.Errorf("nothing was changed, because the audit record could not be stored: %w", err)
	}
	err = change()
	record.Entry, record.Unconfirmed = entry.bounded(), err != nil
	if errors.Is(err, ErrUnchanged) || CodeOf(err) != "" {
		record = &storedAudit{AuditRecord: AuditRecord{ID: record.ID}, Void: true}
	} else {
		s.logAudit(&record.AuditRecord)
	}
	finish, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	if _, err := s.conn.Records(auditKind).SwapJSON(finish, auditSlot(record.ID), record, revision); err != nil {
		s.log.Warn("the audit record stays unconfirmed", "id", record.ID, "err", err)
	}
	if errors.Is(err, ErrUnchanged) {
		return nil
	}
	return err
}

// Record records a change that has been made. It is for idempotent changes that the
// caller repeats after an error; use [Service.Audited] for any other.
func (s *Service) Record(ctx context.Context, actor Actor, entry *Entry) error {
	if err := s.record(ctx, actor, entry); err != nil {
		return fmt.Errorf("the change was made, but repeat the request: %w", err)
	}
	return nil
}

// record stores a complete record.
func (s *Service) record(ctx context.Context, actor Actor, entry *Entry) error {
	record, _, err := s.appendAudit(ctx, actor, entry, false)
	if err != nil {
		return fmt.Errorf("the audit record could not be stored: %w", err)
	}
	s.logAudit(&record.AuditRecord)
	return nil
}

func (s *Service) logAudit(r *AuditRecord) {
	s.log.Info("audit", "id", r.ID, "action", r.Action, "by", r.Actor.Name, "via", r.Actor.Via,
		"items", r.Items, "revision", r.Revision, "detail", r.Detail, "unconfirmed", r.Unconfirmed)
}

func oneItem(action string, item Item, detail string) *Entry {
	return &Entry{Action: action, Items: []Item{item}, Detail: detail}
}

func (e *Entry) bounded() Entry {
	out := *e
	if len(out.Items) > itemsMax {
		out.Items, out.Omitted = out.Items[:itemsMax], len(out.Items)-itemsMax
	}
	return out
}

func auditSlot(id uint64) string { return strconv.FormatUint(id%AuditMax, 10) }

// appendAudit stores a new record, and returns it with its storage revision.
func (s *Service) appendAudit(ctx context.Context, actor Actor, entry *Entry, unconfirmed bool) (*storedAudit, uint64, error) {
	records := s.conn.Records(auditKind)
	if err := records.Permitted(ctx); err != nil {
		return nil, 0, err
	}
	id, err := s.nextAuditID(ctx)
	if err != nil {
		return nil, 0, err
	}
	head, err := records.Get(ctx, auditHead) // for the server's clock
	if err != nil {
		return nil, 0, err
	}
	oldest, err := records.Get(ctx, auditSlot(id))
	if err != nil {
		return nil, 0, err
	}
	record := &storedAudit{AuditRecord: AuditRecord{
		ID: id, Time: head.Time.UTC().Truncate(time.Millisecond), Actor: actor, Entry: entry.bounded(), Unconfirmed: unconfirmed,
	}}
	// An interruption here would leave a record of a change that never began.
	revision, err := records.SwapJSON(context.WithoutCancel(ctx), auditSlot(id), record, oldest.Revision)
	return record, revision, err
}

func (s *Service) nextAuditID(ctx context.Context) (uint64, error) {
	for { // each lost race is another writer's progress
		var counter auditCounter
		head, err := s.conn.Records(auditKind).GetJSON(ctx, auditHead, &counter)
		if err != nil {
			return 0, err
		}
		next := auditCounter{ID: counter.ID + 1, Writer: rand.Text()}
		if _, err = s.conn.Records(auditKind).SwapJSON(ctx, auditHead, next, head.Revision); !errors.Is(err, bus.ErrRecordChanged) {
			return next.ID, err
		}
	}
}

// ErasureEntry describes the erasure of some ids, without naming them.
func ErasureEntry(ids int) *Entry {
	return &Entry{Action: "erasures.erase", Detail: strconv.Itoa(ids) + " named"}
}

// LiftEntry describes lifting the block on some erased ids, without naming them.
func LiftEntry(ids int) *Entry {
	return &Entry{Action: "erasures.lift", Detail: strconv.Itoa(ids) + " lifted"}
}

type recordedKey struct{}

// WithRecorded marks the erasure requests made with a context as having an audit record.
// A node records any other erasure request itself.
func WithRecorded(ctx context.Context) context.Context {
	return context.WithValue(ctx, recordedKey{}, true)
}

// Recorded reports whether a context comes from [WithRecorded].
func Recorded(ctx context.Context) bool { return ctx.Value(recordedKey{}) != nil }
