package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// streamsAtOnceMax is how many streams are checked or created concurrently. In a cluster each creation takes
// an election.
const streamsAtOnceMax = 8

// ensureStreams calls ensureStream for each configuration.
func (c *Conn) ensureStreams(ctx context.Context, want []jetstream.StreamConfig) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(streamsAtOnceMax)
	for _, cfg := range want {
		group.Go(func() error {
			if err := running.Err(); err != nil {
				return err
			}
			return c.ensureStream(ctx, cfg) // an abandoned request could still create its stream
		})
	}
	err := group.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

// ensureStream creates or updates a stream, with retries. It leaves the settings that Usher does not manage
// unchanged.
func (c *Conn) ensureStream(ctx context.Context, want jetstream.StreamConfig) error {
	setUp := func() error { return c.createOrUpdateStream(ctx, want) }
	err := c.retry(ctx, c.cfg.Patience, "set up stream "+want.Name, setUp)
	isShare := want.Metadata[shareKey] != ""
	return c.placementError(err, &want, isShare)
}

// createOrUpdateStream is one attempt of ensureStream.
func (c *Conn) createOrUpdateStream(ctx context.Context, want jetstream.StreamConfig) error {
	s, err := c.js.Stream(ctx, want.Name)
	if jsclient.IsMissing(err) {
		_, err = c.js.CreateStream(ctx, want)
		if err == nil {
			return nil
		}
		if !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
			return fmt.Errorf("create stream %s: %w", want.Name, err)
		}
		s, err = c.js.Stream(ctx, want.Name) // another node was faster
		err = jsclient.JustCreated(err)
	}
	if err != nil {
		return fmt.Errorf("look up stream %s: %w", want.Name, err)
	}
	have := s.CachedInfo().Config
	if err := checkCompatible(&have, &want); err != nil {
		return err
	}
	next := withManagedSettings(have, &want)
	if reflect.DeepEqual(have, next) {
		return nil
	}
	if _, err := c.js.UpdateStream(ctx, next); err != nil {
		return fmt.Errorf("update stream %s: %w", want.Name, err)
	}
	c.log.Info("stream updated", "stream", want.Name)
	return nil
}

// checkCompatible checks the settings that the server cannot change.
func checkCompatible(have, want *jetstream.StreamConfig) error {
	var what string
	switch {
	case have.Storage != jetstream.FileStorage:
		what = "keeps its messages in memory"
	case have.Retention != jetstream.LimitsPolicy:
		what = "removes messages when they are acknowledged"
	case have.DenyDelete && !want.DenyDelete:
		what = "forbids deleting messages, which `usher forget` needs"
	case have.DenyPurge:
		what = "forbids purging, which retention needs"
	case have.Sealed:
		what = "is sealed"
	case have.Mirror != nil || len(have.Sources) > 0:
		what = "is a copy of another stream"
	default:
		return nil
	}
	return fmt.Errorf("stream %s %s: %w; if it is not Usher's, use another account; "+
		"otherwise back it up and remove it with `nats stream rm %[1]s`", have.Name, what, ErrIncompatible)
}

// withManagedSettings returns have with the settings that Usher manages taken from want.
func withManagedSettings(have jetstream.StreamConfig, want *jetstream.StreamConfig) jetstream.StreamConfig {
	have.Subjects = keepReservation(have.Subjects, want.Subjects)
	have.Discard = want.Discard
	have.DiscardNewPerSubject = false
	have.MaxAge = want.MaxAge
	have.MaxMsgsPerSubject = want.MaxMsgsPerSubject
	have.MaxMsgs = cmp.Or(want.MaxMsgs, -1)
	have.Replicas = want.Replicas
	have.RePublish = want.RePublish
	have.AllowDirect = want.AllowDirect
	have.AllowRollup = want.AllowRollup
	have.NoAck = want.NoAck
	have.AllowBatchPublish = have.AllowBatchPublish || want.AllowBatchPublish
	if want.Duplicates > 0 {
		have.Duplicates = want.Duplicates
	}
	if want.AllowMsgTTL { // once allowed, it cannot be disabled
		have.AllowMsgTTL = true
		have.SubjectDeleteMarkerTTL = want.SubjectDeleteMarkerTTL
	}
	if want.MaxBytes > 0 && want.Name != subject.StreamRejected && want.Metadata[shareKey] == "" {
		have.MaxBytes = want.MaxBytes
	}
	return have
}
