package main

import (
	"context"
	"fmt"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/source/eventlog"
)

// plainInterval is the interval of progress lines without a terminal, and barInterval that of redrawing a bar.
const plainInterval, barInterval = 5 * time.Second, 200 * time.Millisecond

// progress shows on standard error how much of a source has been read.
type progress struct {
	sent func(lines int)
	say  func(text string) // prints a line without spoiling the bar
	done func()
}

// newProgress returns a bar over the file's bytes on a terminal if its size is known, and otherwise periodic lines.
func newProgress(term *terminal, s *eventlog.Reader, what string) progress {
	start := time.Now()
	if term.errTerminal && s.Size > 0 {
		status := func(bar decor.Statistics) string {
			return fmt.Sprintf("%.0f s, %.1f of %.1f MB", time.Since(start).Seconds(), float64(bar.Current)/1e6, float64(bar.Total)/1e6)
		}
		bar, say, end := startBar(term, s.Size, status, decor.Name(what+" "), decor.Percentage(decor.WC{W: 5}))
		sent := func(int) { bar.SetCurrent(min(s.Consumed(), s.Size-1)) } // only done completes the bar
		return progress{sent: sent, say: say, done: func() {
			bar.SetCurrent(s.Consumed())
			end()
		}}
	}
	last := start
	return progress{say: term.sayText, done: func() {}, sent: func(lines int) {
		if time.Since(last) < plainInterval {
			return
		}
		last = time.Now()
		text := fmt.Sprintf("%s: %d lines, %.0f lines/s", what, lines, float64(lines)/last.Sub(start).Seconds())
		if s.Size > 0 {
			text += fmt.Sprintf(", %d %% of the file read", 100*s.Consumed()/s.Size)
		}
		term.sayText(text)
	}}
}

// startBar draws a bar until end is called. Status runs on the bar's goroutine, and say prints a line above the bar.
func startBar(term *terminal, total int64, status decor.DecorFunc, labels ...decor.Decorator) (bar *mpb.Bar, say func(string), end func()) {
	container := mpb.New(mpb.WithOutput(term.err), mpb.WithWidth(40), mpb.WithRefreshRate(barInterval))
	bar = container.AddBar(total, mpb.PrependDecorators(labels...), mpb.AppendDecorators(decor.Any(status)))
	say = func(text string) { fmt.Fprintln(container, visible(text)) }
	return bar, say, func() {
		bar.Abort(false) // no effect on a complete bar
		container.Wait()
	}
}

// badLinesShown bounds the invalid lines that are listed.
const badLinesShown = 20

// reportBadLines returns a callback that lists the first invalid lines, or fails if strict. It lists a missing
// column once.
func reportBadLines(p progress, strict bool) func(*eventlog.BadLine) error {
	n, listed := 0, make(map[string]bool)
	return func(bad *eventlog.BadLine) error {
		if strict {
			return bad
		}
		if listed[bad.Why] {
			return nil
		}
		n++
		if n <= badLinesShown {
			listed[bad.Why] = bad.LacksColumn()
			p.say(bad.Error())
		}
		if n == badLinesShown {
			p.say("further invalid lines are counted but not listed")
		}
		return nil
	}
}

// withProgress runs work that can be slow with very many definitions, and reports periodically that it is
// still running. It returns as soon as ctx ends, without waiting for work. So work must have no side effects,
// or ctx must be one that no signal ends.
func withProgress[T any](ctx context.Context, term *terminal, doing string, work func() (T, error)) (T, error) {
	stop := retry.Every(progressEvery, func(time.Time) { term.say("still %s", doing) })
	defer stop()
	return interruptibly(ctx, work)
}

// interruptibly returns the result of work, or abandons it as soon as ctx ends.
func interruptibly[T any](ctx context.Context, work func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := work()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}
