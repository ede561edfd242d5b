package backtest

import (
	"cmp"
	"errors"
	"hash/maphash"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// parallelRun evaluates an event log with one shard of users per core. Users are independent except for
// merged ids, which are kept in one shard. Lines are processed in batches, and a batch's transitions are
// merged into the order that a single run would give.
type parallelRun struct {
	set    *rules.RuleSet
	config session.Config
	shards []*shard
	groups map[membership.UserKey]*mergeGroup // only for merged ids
	seed   maphash.Seed
	began  int64 // the first ingestion time
	now    int64 // the latest ingestion time so far
}

// shard holds one core's users, and their results of the current batch.
type shard struct {
	run     *dryrun.Run
	lines   []int // indexes of its users' lines in the batch
	text    []byte
	outputs []output
	bad     []lineError

	encoder membership.Encoder
	// members is its entries less its exits since the start. Only the sum over all shards is a size: a merge moves users.
	members map[membership.AudienceKey]int
	// balances is the same for each user, without zeros. It is nil unless [Config.KeepMembers] is set.
	balances map[Member]int
}

// output is a transition: the place of its line in shard.text, and its sort key.
type output struct {
	start, end int
	at         membership.Position
	key        membership.UserKey
}

// lineError is the error of a line, by its index in the batch. Any error but a *[membership.Rejection] ends
// the run.
type lineError struct {
	line int
	err  error
}

// mergeGroup is a set of keys that identity merges connect.
type mergeGroup struct {
	shard *shard
	keys  []membership.UserKey
}

func newParallelRun(set *rules.RuleSet, config session.Config, cores int) *parallelRun {
	p := &parallelRun{set: set, config: config, groups: make(map[membership.UserKey]*mergeGroup), seed: maphash.MakeSeed()}
	if len(set.Scopes()) > 0 {
		cores = 1 // copies connect any users
	}
	for range cores {
		q := &shard{members: make(map[membership.AudienceKey]int)}
		q.run = dryrun.New(set, config, q.emit)
		p.shards = append(p.shards, q)
	}
	return p
}

func (q *shard) emit(t *membership.Published) {
	start := len(q.text)
	q.text = append(q.encoder.AppendKeyFirst(q.text, t), '\n')
	q.outputs = append(q.outputs, output{start, len(q.text), t.Position, t.Key})
	change := -1
	if t.Kind == membership.Entered {
		change = 1
	}
	q.members[t.Audience] += change
	if q.balances != nil {
		m := Member{Audience: t.Audience, Key: t.Key}
		q.balances[m] += change
		if q.balances[m] == 0 {
			delete(q.balances, m)
		}
	}
}

// shardOf returns the shard that evaluates a key.
func (p *parallelRun) shardOf(key membership.UserKey) *shard {
	if f := p.groups[key]; f != nil {
		return f.shard
	}
	return p.shards[maphash.String(p.seed, string(key))%uint64(len(p.shards))]
}

func (p *parallelRun) groupOf(key membership.UserKey) *mergeGroup {
	f := p.groups[key]
	if f == nil {
		f = &mergeGroup{shard: p.shardOf(key), keys: []membership.UserKey{key}}
		p.groups[key] = f
	}
	return f
}

// join merges the groups of two keys, and moves the smaller one to the other's shard.
func (p *parallelRun) join(a, b membership.UserKey) {
	f, g := p.groupOf(a), p.groupOf(b)
	if f == g {
		return
	}
	if len(f.keys) < len(g.keys) {
		f, g = g, f
	}
	for _, key := range g.keys {
		f.shard.run.Adopt(key, g.shard.run)
		p.groups[key] = f
	}
	f.keys = append(f.keys, g.keys...)
}

// batch is consecutive lines of a log.
type batch struct {
	buffer  []byte
	text    string // the text of all lines, which the decoded lines share
	lines   []lineSpan
	decoded []dryrun.Decoded
	err     error // the error after the last line; io.EOF at the end
}

// lineSpan is a line's number, and its place in the text. A line that is too long has an error and no text.
type lineSpan struct {
	number, start, end int
	at                 source.Place
	err                error
}

// batchMax is the lines per batch: enough that the cores seldom wait for each other.
const batchMax = 1024

// read reads the next lines, and reuses the batch's memory.
func (b *batch) read(from *source.Log) {
	b.buffer = b.buffer[:0]
	b.lines = b.lines[:0]
	b.err = nil
	defer func() { b.text = string(b.buffer) }()
	for len(b.lines) < batchMax {
		line, err := from.Next()
		if err != nil && !errors.As(err, new(*membership.Rejection)) {
			b.err = err
			return
		}
		b.buffer = append(b.buffer, line...)
		b.lines = append(b.lines, lineSpan{from.Number(), len(b.buffer) - len(line), len(b.buffer), from.Place(), err})
	}
}

func (b *batch) line(i int) string { return b.text[b.lines[i].start:b.lines[i].end] }

// position returns a line's position in the log.
func (b *batch) position(i int) membership.Position {
	return membership.Position{At: b.decoded[i].Pass(0), Seq: uint64(b.lines[i].number)}
}

// onEachCore runs f for all of 0 to n-1 and waits for them.
func onEachCore(n int, f func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
}

// take applies a batch. It returns the errors of its unusable lines, in order.
func (p *parallelRun) take(b *batch) []lineError {
	b.decoded = slices.Grow(b.decoded, max(0, len(b.lines)-len(b.decoded)))[:len(b.lines)]
	onEachCore(len(p.shards), func(c int) {
		for i := c * len(b.lines) / len(p.shards); i < (c+1)*len(b.lines)/len(p.shards); i++ {
			if l := &b.lines[i]; l.err != nil {
				b.decoded[i].Refuse(dryrun.FromTimestamp, l.err)
			} else {
				b.decoded[i].DecodeLine(p.set, b.line(i), l.number)
			}
		}
	})
	var bad []lineError
	for i := range b.decoded {
		d := &b.decoded[i]
		p.now = d.Pass(p.now)
		if p.began <= 0 {
			p.began = p.now
		}
		if err := d.Err(); err != nil {
			bad = append(bad, lineError{i, err})
			continue
		}
		for _, other := range d.SignsIn(p.config) {
			p.join(d.Key(), other)
		}
	}
	for i := range b.decoded {
		if key := b.decoded[i].Key(); key != "" {
			q := p.shardOf(key)
			q.lines = append(q.lines, i)
		}
	}
	onEachCore(len(p.shards), func(c int) { p.shards[c].take(b, p.now) })
	for _, q := range p.shards {
		bad = append(bad, q.bad...)
	}
	slices.SortStableFunc(bad, func(x, y lineError) int { return cmp.Compare(x.line, y.line) })
	return bad
}

// take applies the lines of the shard's users, and advances time to now.
func (q *shard) take(b *batch, now int64) {
	for _, i := range q.lines {
		if err := q.run.Take(&b.decoded[i]); err != nil {
			q.bad = append(q.bad, lineError{i, err})
		}
	}
	if err := q.run.Advance(now); err != nil {
		q.bad = append(q.bad, lineError{len(b.lines) - 1, err})
	}
}

// advance moves time forward without a line.
func (p *parallelRun) advance(to int64) error {
	p.now = max(p.now, to)
	return parallel.Each(len(p.shards), len(p.shards), func(c int) error { return p.shards[c].run.Advance(p.now) })
}

// write writes a batch's transitions in order, up to a position, and clears the shards' results. It returns
// the number written.
func (p *parallelRun) write(out io.Writer, last membership.Position) (n int) {
	at := make([]int, len(p.shards)) // each shard's next output
	for {
		var first *shard
		next := 0
		for c, q := range p.shards {
			if at[c] < len(q.outputs) && (first == nil || q.outputs[at[c]].compare(&first.outputs[at[next]]) < 0) {
				first, next = q, c
			}
		}
		if first == nil || first.outputs[at[next]].at.Compare(last) > 0 {
			break
		}
		o := &first.outputs[at[next]]
		_, _ = out.Write(first.text[o.start:o.end]) // Flush repeats an error
		at[next]++
		n++
	}
	for _, q := range p.shards {
		q.lines = q.lines[:0]
		q.text = q.text[:0]
		q.outputs = q.outputs[:0]
		q.bad = q.bad[:0]
	}
	return n
}

// compare orders transitions as a single run does: deadlines of one instant by key. All transitions of one
// line are in one shard, so they keep their order.
func (t *output) compare(u *output) int {
	return cmp.Or(cmp.Compare(t.at.At, u.at.At), cmp.Compare(t.at.Seq, u.at.Seq), cmp.Compare(t.key, u.key))
}

// users returns how many users have had a message.
func (p *parallelRun) users() (n int) {
	for _, q := range p.shards {
		n += q.run.Users()
	}
	return n
}

// Members returns how many members an audience has at the simulated time.
func (s *Simulation) Members(key membership.AudienceKey) (n int) {
	for _, q := range s.run.shards {
		n += q.members[key]
	}
	return n
}

// Member is a key in an audience.
type Member struct {
	Audience membership.AudienceKey `json:"audience"`
	Key      membership.UserKey     `json:"key"`
}

// Memberships returns the members at the simulated time, by audience and key.
func (s *Simulation) Memberships() []Member {
	sums := make(map[Member]int)
	for _, q := range s.run.shards {
		for m, balance := range q.balances {
			sums[m] += balance
		}
	}
	maps.DeleteFunc(sums, func(_ Member, sum int) bool { return sum <= 0 })
	return slices.SortedFunc(maps.Keys(sums), func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Audience, b.Audience), cmp.Compare(a.Key, b.Key))
	})
}
