package main

import (
	"context"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/report/rejections"
	"github.com/usher-audiences/usher/rules/membership"
)

// sayRejections mentions the recent rejections that concern a key of the given partition.
func sayRejections(ctx context.Context, term *terminal, nc *nats.Conn, key membership.UserKey, partition int) {
	for _, r := range rejections.Of(ctx, nc, key, partition) {
		which := "a message of " + string(key)
		if r.Key != key {
			which = "a message that may have been published for " + string(key)
		}
		sayRejection(term, which, &r)
	}
}

// followRejections mentions recent and new rejections of any key, until stop is called.
func followRejections(ctx context.Context, term *terminal, nc *nats.Conn) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() {
		rejections.Follow(ctx, nc, func(r rejections.Rejection) {
			which := "a message"
			if r.Key != "" {
				which += " of " + string(r.Key)
			}
			sayRejection(term, which, &r)
		})
	})
	return func() {
		cancel()
		following.Wait()
	}
}

func sayRejection(term *terminal, which string, r *rejections.Rejection) {
	outcome := "rejected"
	if r.Partial() {
		outcome = "partly rejected"
	}
	term.say("note: %s was %s at %s: %s: %s\n  %s",
		oneLine(which), outcome, instant(r.At.UnixMilli()), oneLine(r.Reason), oneLine(r.Detail), r.Remedy())
}
