package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/routes"
)

func newKeys(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Create, update, list and revoke write keys for event SDKs",
		Long: `A write key authorizes an SDK to send events to a gateway. Usher stores only its
hash, so 'create' shows the key once.

A key created with --public may be embedded in web pages and apps, where anyone
can read it. Its events never overwrite a trait that a server or 'usher sync'
has set; docs/gateway.md lists what else it allows. All other keys are server
keys and must stay secret.`,
		Example: `  usher keys create shop --public --origin https://shop.example
  usher keys create backend
  usher keys update shop --drop-crawlers --server-only "Order Completed"
  usher keys update shop --server-only-traits 'status,plan_*'
  usher keys list
  usher keys revoke shop`,
	}
	return withSubcommands(cmd, newKeysCreate(term), newKeysUpdate(term), newKeysList(term), newKeysRevoke(term))
}

func newKeysCreate(term *terminal) *cobra.Command {
	var key bus.WriteKey
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a write key and show it once",
		Long: `Create a named write key and print it. A public key comes with a secret, which
the site's backend uses to sign visitor tokens (docs/browser.md).

From level 23, a new key has these options unless you switch them off, as with
--drop-echoes=false or --background '':

  public key  --drop-echoes --parse-user-agent --copy-timezone
  server key  --drop-echoes --background identify`,
		Example: `  usher keys create shop --public --origin https://shop.example --origin 'https://*.shop.example'
  usher keys create backend --background identify --background 'Email *'`,
		Args: cobra.ExactArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) error {
			key.Name = args[0]
			key.Background = listOrNone(key.Background)
			return asFlagError(control.CheckKey(&key))
		},
	}
	f := cmd.Flags()
	f.BoolVar(&key.Public, "public", false, "create a key that may be embedded in web pages and apps")
	addKeyOptions(f, &key)
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		saved, err := svc.CreateKey(ctx, cliActor(), key.Name, key.Public, func(to *bus.WriteKey) { copyKeyOptions(f, to, &key) })
		if errors.Is(err, bus.ErrKeyName) {
			return &remedyError{err, "choose another name, or revoke that key with `usher keys revoke " + oneLine(key.Name) + "`"}
		}
		if err != nil {
			return err
		}
		sayKeyNotes(term, saved)
		return printKey(term, saved.WriteKey, saved.Value)
	})
}

// addKeyOptions adds the flags of the options that can be changed after a key is created.
func addKeyOptions(f *pflag.FlagSet, key *bus.WriteKey) {
	f.StringArrayVar(&key.Origins, "origin", nil, "allow browser requests only from `ORIGIN`, such as https://shop.example; may be repeated (default: all)")
	f.IntVar(&key.Rate, "rate", 0, "rate limit in events per second, per gateway; 0 is unlimited")
	f.BoolVar(&key.ParseUserAgent, "parse-user-agent", false, "derive context.device.type, context.browser and context.os from the user agent")
	f.BoolVar(&key.DropCrawlers, "drop-crawlers", false, "drop events from crawlers and headless browsers")
	f.BoolVar(&key.DropEchoes, "drop-echoes", false, "drop the calls that Usher's own destinations have sent, which have context.usher")
	f.BoolVar(&key.CopyTimezone, "copy-timezone", false, "copy an identify call's context.timezone into the trait timezone")
	addBackgroundFlag(f, &key.Background)
	f.StringArrayVar(&key.ServerOnly, "server-only", nil, "drop the track event `NAME` if it comes with this public key; a final * matches any suffix; may be repeated")
	f.StringSliceVar(&key.ServerOnlyTraits, "server-only-traits", nil,
		"drop the traits `NAMES`, separated by commas, from this public key's calls; a final * matches any suffix; may be repeated")
	f.StringArrayVar(&key.Consent, "require-consent", nil, "drop events that do not grant the consent `CATEGORY` in their context; may be repeated")
	f.StringVar(&key.DeduplicateBy, "deduplicate-by", "", "count a user's events once if they share their name and the value of `PROPERTY`, such as order_id")
}

func addBackgroundFlag(f *pflag.FlagSet, names *[]string) {
	f.StringArrayVar(names, "background", nil,
		"open no session for a server's event `NAME`, or its identify or group calls; a final * matches any suffix; may be repeated")
}

func sayKeyNotes(term *terminal, key *control.SavedKey) {
	for _, note := range key.Defaults {
		term.say("%s", note)
	}
	for _, warning := range key.Warnings {
		term.say("warning: %s", warning)
	}
}

func newKeysUpdate(term *terminal) *cobra.Command {
	var given bus.WriteKey
	cmd := &cobra.Command{
		Use:   "update NAME",
		Short: "Change the options of a write key",
		Long: `Change the options of a write key. The key itself stays the same, and running
gateways apply the change at once.

Options that are not given keep their values. A repeatable option replaces its
whole list; an empty value clears it.`,
		Example: `  usher keys update shop --parse-user-agent --require-consent Advertising
  usher keys update shop --drop-crawlers=false --require-consent ''`,
		Args: cobra.ExactArgs(1),
	}
	addKeyOptions(cmd.Flags(), &given)
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		key, err := svc.UpdateKey(ctx, cliActor(), args[0], func(key *bus.WriteKey) { copyKeyOptions(cmd.Flags(), key, &given) })
		if errors.Is(err, bus.ErrNoKey) {
			return &remedyError{err, keysListed}
		}
		if err == nil {
			term.print("%s", formatKey(key.WriteKey))
			sayKeyNotes(term, key)
		}
		return err
	})
}

const keysListed = "`usher keys list` shows the existing keys"

// listOrNone reads a repeatable flag, which an empty value clears.
func listOrNone(values []string) []string {
	if len(values) == 1 && values[0] == "" {
		return nil
	}
	return values
}

// copyKeyOptions copies the options whose flags were given.
func copyKeyOptions(f *pflag.FlagSet, to, from *bus.WriteKey) {
	for flag, apply := range map[string]func(){
		"origin":             func() { to.Origins = listOrNone(from.Origins) },
		"rate":               func() { to.Rate = from.Rate },
		"parse-user-agent":   func() { to.ParseUserAgent = from.ParseUserAgent },
		"drop-crawlers":      func() { to.DropCrawlers = from.DropCrawlers },
		"drop-echoes":        func() { to.DropEchoes = from.DropEchoes },
		"copy-timezone":      func() { to.CopyTimezone = from.CopyTimezone },
		"background":         func() { to.Background = listOrNone(from.Background) },
		"server-only":        func() { to.ServerOnly = listOrNone(from.ServerOnly) },
		"server-only-traits": func() { to.ServerOnlyTraits = from.ServerOnlyTraits },
		"require-consent":    func() { to.Consent = listOrNone(from.Consent) },
		"deduplicate-by":     func() { to.DeduplicateBy = from.DeduplicateBy },
	} {
		if f.Changed(flag) {
			apply()
		}
	}
}

func printKey(term *terminal, key *bus.WriteKey, sent string) error {
	if term.asJSON {
		out := struct {
			Key string `json:"key"`
			*bus.WriteKey
		}{sent, key}
		return term.object(out)
	}
	term.print("%s", sent)
	if key.Public {
		term.say("this key is public; the site's backend signs visitor tokens with the secret %s", key.Secret)
	}
	term.say("save the key now: it cannot be shown again")
	return nil
}

func newKeysList(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List write keys and their options",
		Args:  cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object, without the keys and their secrets")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		all, err := svc.Conn().WriteKeys().List(ctx)
		if err != nil {
			return err
		}
		if term.asJSON {
			return term.object(map[string]any{"keys": routes.DescribeKeys(all)})
		}
		term.say("%s", count(len(all), "write key"))
		for i := range all {
			term.print("%s", formatKey(&all[i]))
		}
		return nil
	})
}

// formatKey describes a key and its options on one line.
func formatKey(key *bus.WriteKey) string {
	kind := "server"
	rate := "any rate"
	origins := ""
	if key.Public {
		kind = "public"
	}
	if key.Rate > 0 {
		rate = strconv.Itoa(key.Rate) + " events/s"
	}
	if len(key.Origins) > 0 {
		origins = "  " + strings.Join(key.Origins, " ")
	}
	line := fmt.Sprintf("%-24s %s  %s  %s%s", oneLine(key.Name), kind, key.Created.Format("2006-01-02"), rate, origins)
	if key.ParseUserAgent {
		line += "  --parse-user-agent"
	}
	if key.DropCrawlers {
		line += "  --drop-crawlers"
	}
	if key.DropEchoes {
		line += "  --drop-echoes"
	}
	if key.CopyTimezone {
		line += "  --copy-timezone"
	}
	for _, name := range key.Background {
		line += "  --background " + strconv.Quote(name)
	}
	for _, name := range key.ServerOnly {
		line += "  --server-only " + strconv.Quote(name)
	}
	if len(key.ServerOnlyTraits) > 0 {
		line += "  --server-only-traits " + strconv.Quote(strings.Join(key.ServerOnlyTraits, ","))
	}
	for _, category := range key.Consent {
		line += "  --require-consent " + strconv.Quote(category)
	}
	if key.DeduplicateBy != "" {
		line += "  --deduplicate-by " + strconv.Quote(key.DeduplicateBy)
	}
	return line
}

func newKeysRevoke(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revoke NAME",
		Short: "Revoke a write key",
		Long:  "Revoke a write key, given by its name or its value. Every gateway rejects it from then on.",
	}
	return removeCommand(term, cmd, (*control.Service).RevokeKey, "revoked", keysListed)
}
