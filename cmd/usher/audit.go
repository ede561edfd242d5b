package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
)

type auditFlags struct {
	query        control.AuditQuery
	since, until string
}

func newAudit(term *terminal) *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show who changed what, and when",
		Long: `Show the audit log, newest first. It records changes of definitions, resources,
placeholder ids, write keys, accounts and tokens, and also erasures, sign-ins
and member exports. It keeps the latest 100,000 records, and holds no secret and
no user id.

A record marked unconfirmed belongs to a change that is still running, or that
was interrupted and may be stored wholly or in part.`,
		Example: `  usher audit
  usher audit --object high-intent --since 7d
  usher audit --action keys --via api --json`,
		Args:    cobra.NoArgs,
		PreRunE: func(*cobra.Command, []string) error { return flags.check() },
	}
	f := cmd.Flags()
	f.StringVar(&flags.query.Actor, "actor", "", "only changes by the user, account, token or node `NAME`")
	f.StringVar((*string)(&flags.query.Via), "via", "", "only changes through cli, console, api, serve or nats")
	f.StringVar(&flags.query.Action, "action", "", "only this `ACTION`, such as keys.create, or a group, such as keys")
	f.StringVar(&flags.query.Name, "object", "", "only changes of the audience, resource, key, account or token `NAME`")
	f.StringVar(&flags.since, "since", "", "only changes from `TIME` on: RFC 3339, a UTC date, or an age such as 7d")
	f.StringVar(&flags.until, "until", "", "only changes before `TIME`")
	f.Uint64Var(&flags.query.Before, "before", 0, "only records with an id below `ID`")
	f.IntVar(&flags.query.Limit, "limit", 50, "maximum number of records, up to 1000")
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object per record")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		return flags.list(ctx, term, svc)
	})
}

func (f *auditFlags) check() (err error) {
	if f.query.Limit < 1 || f.query.Limit > control.AuditPageMax {
		return usagef("--limit %d: want 1 to %d", f.query.Limit, control.AuditPageMax)
	}
	if f.query.Since, err = auditTime("since", f.since); err != nil {
		return err
	}
	f.query.Until, err = auditTime("until", f.until)
	return err
}

func auditTime(flag, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	age, err := audience.ParseDuration(text)
	if err != nil || strings.Trim(text, "0123456789") == "" { // a bare number may be a year or a Unix time
		return time.Time{}, usagef("--%s %q: want a time such as 2026-01-31T09:00:00Z, a date, or an age such as 7d", flag, text)
	}
	return time.Now().Add(-time.Duration(age) * time.Millisecond), nil
}

// list prints up to the limit, reading on where a filter leaves a page short.
func (f *auditFlags) list(ctx context.Context, term *terminal, svc *control.Service) error {
	for q := f.query; ; {
		page, err := svc.Audit(ctx, &q)
		if err != nil {
			return err
		}
		for i := range page.Records {
			if err := term.result(page.Records[i], "%s", auditLine(&page.Records[i])); err != nil {
				return err
			}
		}
		q.Before, q.Limit = page.Next, q.Limit-len(page.Records)
		switch {
		case page.Next == 0 && q.Limit == f.query.Limit:
			term.say("no audit records match")
			return nil
		case page.Next == 0:
			return nil
		case q.Limit == 0:
			term.say("continue with --before %d", page.Next)
			return nil
		}
	}
}

func auditLine(r *control.AuditRecord) string {
	var parts []string
	for _, item := range r.Items[:min(len(r.Items), listedMax)] {
		parts = append(parts, strings.TrimSpace(item.Kind+" "+item.Name+" "+item.Change))
	}
	if more := len(r.Items) + r.Omitted - listedMax; more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	if r.Detail != "" {
		parts = append(parts, r.Detail)
	}
	if r.Revision > 0 {
		parts = append(parts, fmt.Sprintf("revision %d", r.Revision))
	}
	if r.Unconfirmed {
		parts = append(parts, "UNCONFIRMED")
	}
	who := strings.Trim(r.Actor.Kind+":"+r.Actor.Name, ":")
	return fmt.Sprintf("%-5d %s  %-7s %-18s %-18s %s", r.ID, r.Time.Format(time.RFC3339), r.Actor.Via, who, r.Action, strings.Join(parts, "; "))
}
