package backlog

import (
	"context"
	"sync/atomic"
)

// Progress says how far a [Reader.Load] is from its first member. It is safe for concurrent use.
type Progress struct {
	percent atomic.Uint64
	done    atomic.Bool
}

type progressKey struct{}

// WithProgress returns a context with which [Open] returns a reader that updates p. That is how a command follows
// a load inside the SDK.
func WithProgress(ctx context.Context, p *Progress) context.Context {
	return context.WithValue(ctx, progressKey{}, p)
}

func progressOf(ctx context.Context) *Progress {
	if p, ok := ctx.Value(progressKey{}).(*Progress); ok {
		return p
	}
	return new(Progress)
}

// Percent returns how much the load has read.
func (p *Progress) Percent() uint64 { return p.percent.Load() }

// Done reports whether the load has passed on a member, or has ended.
func (p *Progress) Done() bool { return p.done.Load() }

func (p *Progress) set(read, total uint64) { p.percent.Store(100 * read / max(1, read, total)) }
