package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

func newPlaceholders(term *terminal) *cobra.Command {
	var edit control.PlaceholderEdit
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "placeholders",
		Short: "List or change the ids that count as missing",
		Long: `List or change the placeholder ids: values like "undefined" that programs send
when they have no id. Gateways treat them as missing, and a message published
directly under one is rejected with reason placeholder_id. Ids match regardless
of ASCII case and surrounding white space; "" stands for blank ids.

A change is stored as a revision and applies to later messages. Data already
stored under an id stays until 'usher forget' erases it.`,
		Example: `  usher placeholders
  usher placeholders --add guest --add 0
  usher placeholders --remove anonymous
  usher placeholders --reset`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	f.StringArrayVar(&edit.Add, "add", nil, "`ID` to add; repeatable")
	f.StringArrayVar(&edit.Remove, "remove", nil, "`ID` to remove; repeatable")
	f.BoolVar(&edit.Reset, "reset", false, "start from the default list")
	f.BoolVar(&term.asJSON, "json", false, "print a JSON object")
	f.DurationVar(&wait, "wait", 10*time.Second, "how long to wait for a change to become active; 0 does not wait")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		if edit.Reset || len(edit.Add)+len(edit.Remove) > 0 {
			change, err := svc.EditPlaceholders(ctx, cliActor(), &edit)
			if err != nil {
				return err
			}
			if change.Empty() {
				term.say("the list is unchanged")
			} else if err := awaitRevision(ctx, term, admin.NewDirect(svc, cliActor()), &change, waitLimit{Duration: wait}); err != nil {
				return err
			}
		}
		list, err := svc.Conn().Definitions().Placeholders(ctx)
		if err != nil {
			return err
		}
		if term.asJSON {
			return term.object(struct {
				IDs     []string `json:"ids"`
				Default bool     `json:"default"`
			}{list.IDs(), list.IsDefault()})
		}
		for _, id := range list.IDs() {
			term.print("%q", id)
		}
		return nil
	})
}

// placeholderList is the --placeholders flag of the commands that read files, whose
// credentials may not allow reading the installation's list.
type placeholderList struct{ membership.Placeholders }

func (l *placeholderList) addTo(f *pflag.FlagSet) {
	f.Var(l, "placeholders", "comma-separated `IDS` that count as missing, instead of the default list; see 'usher placeholders'")
}

// addFallbackTo adds the flag to a command that calls resolve.
func (l *placeholderList) addFallbackTo(f *pflag.FlagSet) {
	f.Var(l, "placeholders", "comma-separated `IDS` that count as missing if the credentials cannot read the installation's list")
}

// placeholdersTimeout bounds the wait for the installation's list.
const placeholdersTimeout = 5 * time.Second

// resolve returns the installation's list if it can be read, else the flag's or the default.
func (l *placeholderList) resolve(ctx context.Context, term *terminal, a *connFlags) (membership.Placeholders, error) {
	nc, err := a.dial()
	if err != nil {
		return l.Placeholders, err
	}
	defer nc.Close()
	read, cancel := context.WithTimeout(ctx, placeholdersTimeout)
	defer cancel()
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) { cancel() }) // a denied request gets no reply
	list, err := bus.ReadPlaceholders(read, nc)
	if errors.Is(err, context.DeadlineExceeded) {
		term.say("warning: timed out reading the installation's placeholder ids; using --placeholders or the default list")
	}
	if err != nil {
		return l.Placeholders, ctx.Err()
	}
	if !l.IsDefault() && !slices.Equal(l.IDs(), list.IDs()) {
		term.say("warning: using the installation's placeholder ids, which differ from --placeholders; change them with `usher placeholders`")
	}
	return list, nil
}

func (l *placeholderList) String() string { return "" }
func (l *placeholderList) Type() string   { return "strings" }

func (l *placeholderList) Set(text string) (err error) {
	l.Placeholders, err = membership.NewPlaceholders(strings.FieldsFunc(text, func(r rune) bool { return r == ',' })...)
	return err
}
