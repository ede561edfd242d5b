package control

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// AuditPageMax is the largest [AuditQuery.Limit].
	AuditPageMax     = 1000
	auditPageDefault = 50
	// auditScanMax is how many records one page examines.
	auditScanMax = 5000
	// auditBatch is how many records are read concurrently.
	auditBatch = 32
	// auditDisorder is how far a record's time may lie before that of a lower id.
	auditDisorder = 5 * time.Minute
)

// AuditQuery selects audit records. Zero fields select all.
type AuditQuery struct {
	Actor  string    `query:"actor" doc:"The name of a user, account, token or node."` // "deploy", or "token:deploy"
	Via    Via       `query:"via" enum:"cli,console,api,serve,nats"`
	Action string    `query:"action" example:"keys" doc:"An action, such as keys.create, or a group, such as keys."`
	Name   string    `query:"object" doc:"The name of a listed item."`
	Since  time.Time `query:"since"`
	Until  time.Time `query:"until" doc:"Exclusive."`
	Before uint64    `query:"after" minimum:"1" doc:"The previous page's next."`
	Limit  int       `query:"limit" minimum:"1" maximum:"1000" default:"100"` // 0 is 50
}

// AuditPage is a page of records, newest first. A filtered page may be short, or empty,
// although more follow.
type AuditPage struct {
	Records []AuditRecord
	Next    uint64 // the next page's Before; 0 after the last page
}

// Audit reads a page of the audit log.
func (s *Service) Audit(ctx context.Context, q *AuditQuery) (*AuditPage, error) {
	if err := q.check(); err != nil {
		return nil, err
	}
	var head auditCounter
	if _, err := s.conn.Records(auditKind).GetJSON(ctx, auditHead, &head); err != nil {
		return nil, err
	}
	next, expired := head.ID, head.ID-min(head.ID, AuditMax)
	if q.Before > 0 {
		next = min(next, q.Before-1)
	}
	page := &AuditPage{Records: []AuditRecord{}}
	for scanned := 0; next > expired; {
		batch, err := s.readAudit(ctx, next, min(auditBatch, next-expired))
		if err != nil {
			return nil, err
		}
		for i := range batch {
			if scanned == auditScanMax || len(page.Records) == cmp.Or(q.Limit, auditPageDefault) {
				page.Next = next + 1
				return page, nil
			}
			switch r := &batch[i]; {
			case r.ID != next || r.Void:
			case r.Time.Before(q.Since.Add(-auditDisorder)):
				return page, nil
			case q.matches(&r.AuditRecord):
				page.Records = append(page.Records, r.AuditRecord)
			}
			next--
			scanned++
		}
	}
	return page, nil
}

// readAudit reads the slots of n ids, counting down from newest.
func (s *Service) readAudit(ctx context.Context, newest, n uint64) ([]storedAudit, error) {
	batch, errs := make([]storedAudit, n), make([]error, n)
	var reading sync.WaitGroup
	for i := range n {
		reading.Go(func() { _, errs[i] = s.conn.Records(auditKind).GetJSON(ctx, auditSlot(newest-i), &batch[i]) })
	}
	reading.Wait()
	return batch, cmp.Or(errs...)
}

func (q *AuditQuery) check() error {
	switch {
	case q.Limit < 0 || q.Limit > AuditPageMax:
		return Refusef(CodeInvalid, "limit %d: want 1 to %d", q.Limit, AuditPageMax)
	case !slices.Contains([]Via{"", ViaCLI, ViaConsole, ViaAPI, ViaServe, ViaNATS}, q.Via):
		return Refusef(CodeInvalid, "via %q: want cli, console, api, serve or nats", q.Via)
	default:
		return nil
	}
}

func (q *AuditQuery) matches(r *AuditRecord) bool {
	return (q.Actor == "" || r.Actor.Name == q.Actor || r.Actor.Kind+":"+r.Actor.Name == q.Actor) &&
		(q.Via == "" || r.Actor.Via == q.Via) &&
		(q.Action == "" || r.Action == q.Action || strings.HasPrefix(r.Action, q.Action+".")) &&
		(q.Name == "" || slices.ContainsFunc(r.Items, func(item Item) bool { return item.Name == q.Name })) &&
		!r.Time.Before(q.Since) && (q.Until.IsZero() || r.Time.Before(q.Until))
}
