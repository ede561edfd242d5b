package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/usher-audiences/usher/internal/retry"
	"github.com/usher-audiences/usher/internal/source/eventlog"
)

// progress shows on standard error how much of a source has been read.
type progress interface {
	sent(n int)
	// say prints a line without spoiling the bar.
	say(text string)
	done()
}

// newProgress returns a bar on a terminal if the source's size is known, and otherwise periodic lines.
func newProgress(term *terminal, s *eventlog.Reader, what string) progress {
	if term.errTerminal && s.Size > 0 {
		return newBar(term.err, s, what)
	}
	return &plainProgress{term: term, what: what, source: s, start: time.Now(), last: time.Now()}
}

// plainInterval is the interval of progress lines without a terminal.
const plainInterval = 5 * time.Second

type plainProgress struct {
	term        *terminal
	what        string
	source      *eventlog.Reader
	start, last time.Time
}

func (p *plainProgress) sent(n int) {
	now := time.Now()
	if now.Sub(p.last) < plainInterval {
		return
	}
	p.last = now
	text := fmt.Sprintf("%s: %d lines, %.0f lines/s", p.what, n, float64(n)/now.Sub(p.start).Seconds())
	if p.source.Size > 0 {
		text += fmt.Sprintf(", %d %% of the file read", 100*p.source.Consumed()/p.source.Size)
	}
	p.term.say("%s", text)
}

func (p *plainProgress) say(text string) { p.term.say("%s", text) }
func (p *plainProgress) done()           {}

// barProgress is a bar over the bytes of the file.
type barProgress struct {
	container *mpb.Progress
	bar       *mpb.Bar
	source    *eventlog.Reader
	start     time.Time
}

func newBar(out io.Writer, s *eventlog.Reader, what string) *barProgress {
	p := &barProgress{source: s, start: time.Now()}
	p.container = mpb.New(mpb.WithOutput(out), mpb.WithWidth(40), mpb.WithRefreshRate(200*time.Millisecond))
	p.bar = p.container.AddBar(s.Size,
		mpb.PrependDecorators(decor.Name(what+" "), decor.Percentage(decor.WC{W: 5})),
		mpb.AppendDecorators(decor.Any(p.rate)))
	return p
}

// rate runs on the bar's goroutine, so it reads only the bar's statistics.
func (p *barProgress) rate(s decor.Statistics) string {
	return fmt.Sprintf("%.0f s, %.1f of %.1f MB", time.Since(p.start).Seconds(), float64(s.Current)/1e6, float64(s.Total)/1e6)
}

func (p *barProgress) sent(int) {
	p.bar.SetCurrent(min(p.source.Consumed(), p.source.Size-1)) // only done completes the bar
}

func (p *barProgress) say(text string) {
	fmt.Fprintln(p.container, visible(text))
}

func (p *barProgress) done() {
	p.bar.SetCurrent(p.source.Consumed())
	if !p.bar.Completed() {
		p.bar.Abort(false)
	}
	p.container.Wait()
}

// badLinesShown bounds the invalid lines that are listed.
const badLinesShown = 20

// reportBadLines returns a callback that lists the first invalid lines, or fails if strict.
func reportBadLines(p progress, strict bool) func(*eventlog.BadLine) error {
	n := 0
	return func(bad *eventlog.BadLine) error {
		if strict {
			return bad
		}
		if n++; n <= badLinesShown {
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
