package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/ops/service"
)

// The exit codes.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2 // or an invalid definition
	exitDifference  = 3
	exitInterrupted = 130
)

// usageError is a mistake in how the command was called.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error {
	return &usageError{err: fmt.Errorf(format, args...)}
}

// remedyError is an error with advice on how to fix it.
type remedyError struct {
	err    error
	remedy string
}

func (p *remedyError) Error() string { return p.err.Error() + "\n  " + p.remedy }
func (p *remedyError) Unwrap() error { return p.err }

// remedies lists advice by the cause of an error.
type remedies []remedyError

// addTo adds the advice for the first cause that err wraps, if any.
func (r remedies) addTo(err error) error {
	for _, known := range r {
		if errors.Is(err, known.err) {
			return &remedyError{err, known.remedy}
		}
	}
	return err
}

// mismatchError means that a check failed, such as a test or a comparison. It has its own exit code.
type mismatchError struct{ what string }

func (d *mismatchError) Error() string { return d.what }

// interruption is the cause of a context that a signal ended.
type interruption struct{ signal os.Signal }

func (i *interruption) Error() string { return "interrupted by " + i.signal.String() }

// exitCode maps an error to the process's exit code.
func exitCode(err error) int {
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, new(*usageError)), control.CodeOf(err) == control.CodeDefinition:
		return exitUsage
	case errors.As(err, new(*mismatchError)):
		return exitDifference
	case errors.As(err, new(*interruption)):
		return exitInterrupted
	default:
		return exitFailed
	}
}

// untilSignal returns a context that the first SIGINT or SIGTERM ends, with an [interruption] as its cause.
// The handler is then removed, so a second signal ends the process at once.
func untilSignal() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		s := <-signals
		signal.Stop(signals)
		cancel(&interruption{s})
	}()
	return ctx
}

// untilHangUp lets a command remove its temporary data also when the terminal is closed, or a reader of its
// output exits.
func untilHangUp(ctx context.Context) (_ context.Context, stop func()) {
	signal.Ignore(syscall.SIGPIPE)
	if signal.Ignored(syscall.SIGHUP) { // as under nohup
		return ctx, func() {}
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// asService lets a command that runs until it is stopped survive SIGHUP. If its terminal closes, the context ends.
func asService(ctx context.Context, log *slog.Logger) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stopWatching := service.WatchHangUps(log, func() { cancel(&interruption{syscall.SIGHUP}) })
	return ctx, func() {
		stopWatching()
		cancel(nil)
	}
}

// endedBySignal returns the cause of ctx, or nil for SIGTERM, which asks for an orderly stop.
func endedBySignal(ctx context.Context) error {
	var stopped *interruption
	if errors.As(context.Cause(ctx), &stopped) && stopped.signal == syscall.SIGTERM {
		return nil
	}
	return context.Cause(ctx)
}
