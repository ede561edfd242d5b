package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	presets "github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

type getFlags struct {
	connFlags
	output string
	asJSON bool
}

func newGet(term *terminal) *cobra.Command {
	var flags getFlags
	cmd := &cobra.Command{
		Use:   "get [AUDIENCE | attribute:NAME | entity:NAME | cap:NAME]",
		Short: "List or show the active definitions",
		Long: `List the active audiences, or show one. The list also names audiences that have
had no entry for a day. -o yaml and -o json print definitions that apply can
read, with defaults written out and without comments. They include the stored
destinations and syncs; name one as destination/NAME or sync/NAME.`,
		Example: `  usher get
  usher get high-intent -o yaml
  usher get destination/reminder
  usher get -o yaml > backup.yaml`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.asJSON {
				flags.output = "json"
			}
			var audience membership.AudienceKey
			if len(args) == 1 {
				audience = definitionKey(args[0])
			}
			return flags.withRemedy(get(cmd.Context(), term, flags, audience))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().StringVarP(&flags.output, "output", "o", "", "yaml or json (default: a table, or yaml for one audience)")
	cmd.Flags().BoolVar(&flags.asJSON, "json", false, "same as -o json: one definition per line")
	return cmd
}

func get(ctx context.Context, term *terminal, flags getFlags, audience membership.AudienceKey) error {
	switch flags.output {
	case "", "yaml", "json":
	default:
		return usagef("--output %q: expected yaml or json", flags.output)
	}
	conn, err := flags.bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if kind, name, ok := strings.Cut(string(audience), "/"); ok {
		return getResources(ctx, term, conn, control.Ref{Kind: kind, Name: name}, flags.output, false)
	}
	manifest, definitions, err := conn.Definitions().Current(ctx)
	if err != nil {
		return err
	}
	output := flags.output
	if audience != "" {
		if definitions = only(definitions, audience); definitions == nil {
			return &remedyError{fmt.Errorf("%s: %w", oneLine(string(audience)), bus.ErrUnknownAudience), "`usher get` lists the audiences"}
		}
		if output == "" {
			output = "yaml"
		}
	}
	if flags.output == "" { // scripts name a format
		defer sayHistory(ctx, term, conn, audience)
	}
	switch output {
	case "json":
		err = printJSON(term, definitions)
	case "yaml":
		err = printYAML(term, definitions)
	default:
		counts, err := node.Counts(ctx, conn.NATS())
		if err != nil { // the definitions can be listed without a node
			term.say("member counts are unavailable: %v", err)
			counts = &node.AllCounts{}
		}
		printTable(term, manifest, definitions, counts)
		if sizes, err := node.AudienceSizes(ctx, conn.NATS(), ""); err == nil {
			printQuiet(term, definitions, sizes.Quiet)
		}
		return nil
	}
	if err != nil || audience != "" {
		return err
	}
	return getResources(ctx, term, conn, control.Ref{}, output, len(definitions) > 0)
}

func only(definitions []*audience.Definition, name membership.AudienceKey) []*audience.Definition {
	for _, d := range definitions {
		if d.Audience == name {
			return []*audience.Definition{d}
		}
	}
	return nil
}

func printJSON(term *terminal, definitions []*audience.Definition) error {
	for _, d := range definitions {
		if _, err := fmt.Fprintf(term.data(), "%s\n", d.Canonical()); err != nil {
			return err
		}
	}
	return nil
}

func printYAML(term *terminal, definitions []*audience.Definition) error {
	for i, d := range definitions {
		text, err := d.YAML()
		if err != nil {
			return fmt.Errorf("%s: %w", d.Audience, err)
		}
		if i > 0 {
			term.print("---")
		}
		if _, err := io.WriteString(term.out, text); err != nil {
			return err
		}
	}
	return nil
}

func printTable(term *terminal, manifest bus.Manifest, definitions []*audience.Definition, counts *node.AllCounts) {
	versions := map[membership.AudienceKey]uint64{}
	for _, e := range manifest.Audiences {
		versions[e.Key] = e.Version
	}
	term.say("revision %d, %s", manifest.Revision, countDefinitions(definitions))
	if len(definitions) == 0 {
		return
	}
	term.print("%-*s %-8s %-8s %8s  %s", audienceWidth, "AUDIENCE", "VERSION", "STATUS", "MEMBERS", "NAME")
	for _, d := range definitions {
		members := "-"
		if c, known := counts.Audiences[d.Audience]; known && d.Status != audience.Shadow { // a shadow audience's members are not published
			members = strconv.Itoa(c.Members)
		}
		term.print("%-*s %-8d %-8s %8s  %s", audienceWidth, d.Audience, versions[d.Audience], statusWord(d.Status), members, d.Name)
	}
}

// printQuiet names the audiences that once had entries, but have had none for a day.
func printQuiet(term *terminal, definitions []*audience.Definition, quiet map[membership.AudienceKey]int64) {
	for _, d := range definitions {
		if at, is := quiet[d.Audience]; is && d.Status == audience.Active {
			term.say("no user has entered %s since %s", d.Audience, instant(at))
		}
	}
}

func statusWord(s audience.Status) string {
	switch s {
	case audience.Paused:
		return "paused"
	case audience.Shadow:
		return "shadow"
	default:
		return "active"
	}
}

// getResources prints the stored resources that ref selects; an empty field selects all.
// If documents precede them, YAML starts with a separator.
func getResources(ctx context.Context, term *terminal, conn *bus.Conn, ref control.Ref, output string, preceded bool) error {
	all, err := selectResources(ctx, control.New(conn, controlConfig(term)), ref)
	for i := 0; i < len(all) && err == nil; i++ {
		if output == "json" {
			_, err = fmt.Fprintf(term.data(), "%s\n", all[i].Spec)
			continue
		}
		if preceded || i > 0 {
			term.print("---")
		}
		var text []byte
		if text, err = presets.YAML(all[i].Spec); err == nil {
			_, err = term.out.Write(text)
		}
	}
	return err
}

func selectResources(ctx context.Context, svc *control.Service, ref control.Ref) (all []control.Resource, err error) {
	if ref.Name != "" {
		one, err := svc.Resource(ctx, ref.Kind, ref.Name)
		if err != nil {
			return nil, err
		}
		return []control.Resource{*one}, nil
	}
	for _, kind := range svc.Kinds() {
		if err == nil && (ref.Kind == "" || ref.Kind == kind.Name) {
			var some []control.Resource
			some, err = svc.Resources(ctx, kind.Name)
			all = append(all, some...)
		}
	}
	return all, err
}
