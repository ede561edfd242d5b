package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/known"
	"github.com/usher-audiences/usher/internal/bulk/suppress"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/address"
)

func newFind(term *terminal) *cobra.Command {
	var index []string
	var region string
	cmd := &cobra.Command{
		Use:   "find [ADDRESS...]",
		Short: "Find users by e-mail address or phone number",
		Long: `Print the key of each user who has an ADDRESS in an indexed trait, and exit with
1 if nobody has one of them. Without ADDRESS, print the indexed traits. A
guest's orders and other owned entities that hold the address follow the users.

Case is ignored, as are the spaces and punctuation of a phone number. One
without a country code matches its international form only if a --region is set.
A match is untrusted if the address came through a public key, or is only the
user's ID.

What channels know of the address itself goes to standard error: a block, its
opt-outs, its lists and its recent messages. That needs no index.`,
		Example: `  usher find --index email,phone --region US
  usher find ann@example.com '+1 (415) 555-0100'`,
		Args: cobra.ArbitraryArgs,
		PreRunE: func(_ *cobra.Command, args []string) error {
			for i, text := range args {
				if _, err := address.Normalize(text); err != nil {
					return usagef("ADDRESS %d: %w", i+1, err)
				}
			}
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&index, "index", nil, "replace the installation's indexed `TRAITS`, comma-separated; '' turns the index off")
	cmd.Flags().StringVar(&region, "region", "", "set the installation's country `CODE` for national phone numbers, such as US; '' removes it")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print one JSON object per address")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		if cmd.Flags().Changed("region") {
			if err := svc.SetPhoneRegion(ctx, cliActor(), strings.ToUpper(region)); err != nil {
				return err
			}
		}
		if cmd.Flags().Changed("index") {
			if _, err := svc.SetAddressIndex(ctx, cliActor(), index); err != nil {
				return err
			}
		}
		if len(args) == 0 {
			return printAddressIndex(ctx, term, svc)
		}
		return findUsers(ctx, term, svc, args)
	})
}

func printAddressIndex(ctx context.Context, term *terminal, svc *control.Service) error {
	index, err := svc.AddressIndex(ctx)
	switch {
	case err != nil:
		return err
	case term.asJSON:
		return term.object(index)
	case len(index.Traits) == 0:
		term.say("no trait is indexed; name them with --index")
	default:
		term.print("indexed traits: %s", strings.Join(index.Traits, ", "))
	}
	region, err := svc.PhoneRegion(ctx)
	if region != "" {
		term.print("region of national phone numbers: %s", region)
	}
	if err != nil || len(index.Traits) == 0 {
		return err
	}
	unindexed, err := known.Unindexed(ctx, svc.Conn(), index.Traits)
	if unindexed > 0 {
		term.say("warning: no address can be read from %s of these traits, so no search or list finds their users", count(unindexed, "saved value"))
	}
	return err
}

func findUsers(ctx context.Context, term *terminal, svc *control.Service, addresses []string) error {
	records, err := suppress.Records(ctx, svc, addresses)
	if err != nil {
		return err
	}
	results, err := known.ByAddress(ctx, svc.Conn().NATS(), addresses, false)
	if err != nil || !term.asJSON {
		for i := range records {
			sayRecord(term, oneLine(addresses[i]), &records[i])
		}
	}
	if err != nil {
		return err
	}
	missing := 0
	for i := range results {
		if len(results[i].Users)+len(results[i].Entities) == 0 {
			missing++
		}
		if !term.asJSON {
			printMatches(term, oneLine(addresses[i]), &results[i])
		} else if err := term.object(struct {
			Address string `json:"address"`
			node.AddressResult
			Record suppress.Record `json:"record"`
		}{addresses[i], results[i], records[i]}); err != nil {
			return err
		}
	}
	if missing > 0 {
		return fmt.Errorf("no user was found for %d of %d", missing, len(results))
	}
	return nil
}

func printMatches(term *terminal, text string, r *node.AddressResult) {
	for _, m := range slices.Concat(r.Users, r.Entities) {
		origin := "trusted"
		if !m.Trusted {
			origin = "untrusted"
		}
		term.print("%s\t%s\t%s\t%s", oneLine(string(m.Key)), m.Trait, origin, text)
	}
	if r.MoreEntities {
		term.say("more entities have %s than are listed", text)
	}
	if r.More || r.MoreUntrusted {
		term.say("more users have %s than are listed", text)
	} else if len(r.Users)+len(r.Entities) == 0 {
		term.say("no user has %s", text)
	}
}
