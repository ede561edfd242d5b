package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

type publishFlags struct {
	connFlags
	placeholders placeholderList
	traits       bool
}

func newPublish(term *terminal) *cobra.Command {
	var flags publishFlags
	cmd := &cobra.Command{
		Use:   "publish KEY JSON",
		Short: "Publish an event or a trait update",
		Long: `Publish one event for the user KEY and wait until it is stored. JSON is a
Segment-spec event, or - for standard input. Missing fields get defaults: userId
(KEY, unless that is the anonymousId), type (track) and messageId. With
--traits, JSON is an object of traits to merge; null deletes a trait.

Other NATS clients add no defaults, so a body that they publish on events.KEY
needs its userId or anonymousId. See docs/reference/nats-api.md.`,
		Example: `  usher publish u_42 '{"event": "Product Added", "userId": "u_42", "properties": {"price": 120}}'
  usher publish u_42 '{"type": "page", "userId": "u_42", "name": "Pricing"}'
  usher publish u_42 '{"type": "identify", "userId": "u_42", "anonymousId": "a_9"}'   # merges a_9 into u_42
  usher publish u_42 --traits '{"plan": "pro"}'`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			object, err := readObject(term, args[1])
			if err != nil {
				return err
			}
			return flags.withRemedy(publish(cmd.Context(), term, flags, usher.UserKey(args[0]), object))
		},
	}
	flags.addClientFlags(cmd)
	flags.placeholders.addFallbackTo(cmd.Flags())
	cmd.Flags().BoolVar(&flags.traits, "traits", false, "merge JSON into the user's traits, without counting as activity")
	return cmd
}

// readObject reads the JSON object of an argument, or of standard input.
func readObject(term *terminal, text string) (map[string]any, error) {
	const inputMax = 1 << 20 // far over the limit of a message, whose withdrawals of consent still count
	data := []byte(text)
	if text == "-" {
		var err error
		if data, err = io.ReadAll(io.LimitReader(term.in, inputMax)); err != nil {
			return nil, fmt.Errorf("standard input: %w", err)
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber() // a large id must not become a float
	var object map[string]any
	if err := decoder.Decode(&object); err != nil || object == nil {
		if err == nil {
			err = errors.New("null")
		}
		return nil, usagef("the second argument is not a JSON object: %w", err)
	}
	if decoder.More() {
		return nil, usagef("the second argument holds more than one JSON object; use `usher replay` for several")
	}
	return object, nil
}

func publish(ctx context.Context, term *terminal, flags publishFlags, key usher.UserKey, object map[string]any) error {
	list, err := flags.placeholders.resolve(ctx, term, &flags.connFlags)
	if err != nil {
		return err
	}
	client, err := flags.client(usher.WithPlaceholderIDs(list.IDs()...))
	if err != nil {
		return err
	}
	defer client.Close()
	if flags.traits {
		if err := client.UpdateTraits(ctx, key, object); err != nil {
			return err
		}
		term.say("stored the traits of %s", oneLine(string(key)))
		return nil
	}
	completeEvent(key, object)
	payload, err := json.Marshal(object)
	if err != nil {
		return err
	}
	owner, err := eventKey(payload)
	if err != nil {
		return usagef("invalid event: %w", err)
	}
	given := key
	payload = []byte(rules.IgnorePlaceholders(string(payload), list))
	if key, err = eventKey(payload); err != nil {
		return usagef("invalid event: %w", err)
	}
	if given != key && given != owner {
		return usagef("the event belongs to %s, not to %s: pass the same key, or omit userId", oneLine(string(key)), oneLine(string(given)))
	}
	if list.Has(string(key)) {
		term.say("warning: %q is a placeholder id, so nodes reject the event; see `usher placeholders`", key)
	}
	if err := client.PublishRaw(ctx, key, payload); err != nil {
		return err
	}
	term.say("stored the event of %s, message id %s", oneLine(string(key)), oneLine(fmt.Sprint(object["messageId"])))
	return nil
}

// eventKey returns the key of an event that should be sent. The client reports one that is too large.
func eventKey(payload []byte) (usher.UserKey, error) {
	if key := rules.OversizedKey(rules.EventInput, payload); key != "" {
		return key, nil
	}
	return rules.KeyOf(payload, membership.JSON)
}

// completeEvent adds the userId, type and messageId that a hand-written event lacks.
func completeEvent(key usher.UserKey, event map[string]any) {
	if event["userId"] == nil && event["anonymousId"] != string(key) {
		event["userId"] = string(key)
	}
	if _, ok := event["type"]; !ok {
		event["type"] = string(usher.Track)
	}
	if _, ok := event["messageId"]; !ok {
		event["messageId"] = rand.Text()
	}
}
