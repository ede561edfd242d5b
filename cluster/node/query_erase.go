package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

// `usher forget` and other clients erase users, as when a person asks for their data to be deleted. An erased user's
// trait updates stay blocked, so that a sync does not bring the user back; a client can lift that block.
//
// An erasure takes as long as the user has messages. So the partition's owner runs it as a
// job, and answers each request within a second with the job's progress. The client repeats
// the request until the job is done; after a failover the new owner starts it again.

const (
	// EraseBatchMax is how many keys [Erase] takes at once.
	EraseBatchMax = 250
	// jobsMax bounds a partition's running jobs, and so the keys that a checkpoint names.
	jobsMax = 8
	// jobMax ends a job whose partition never answers.
	jobMax = 24 * time.Hour
	// jobKept is how long a finished job answers repeated requests.
	jobKept = time.Minute
	// progressEvery is how long a request waits for its job.
	progressEvery = time.Second
	// ownedPoll is how often an erasure checks on an owned entity.
	ownedPoll = 50 * time.Millisecond
	// namedMax bounds the entities that a job names, so that its response fits one message.
	namedMax = 2000
)

// erasureRequest is a request on usher.forget. One without Erase, Lift or Spare is a keyRequest.
type erasureRequest struct {
	Erase []membership.UserKey `json:"erase,omitempty"` // all of one partition
	Job   string               `json:"job,omitempty"`   // the same in each repetition
	Lift  membership.UserKey   `json:"lift,omitempty"`
	Spare *spareRequest        `json:"spare,omitempty"`
	// Recorded says that the client writes the audit record.
	Recorded bool `json:"recorded,omitempty"`
}

// ErasureProgress is the state of an erasure.
type ErasureProgress struct {
	Done bool `json:"done"`
	// Deleted counts the messages that the partition has deleted since the erasure began,
	// and Left those that it has found and not yet deleted.
	Deleted uint64 `json:"deleted"`
	Left    uint64 `json:"left"`
	// Unknown are the keys of which nothing was stored. It is set when Done is.
	Unknown []membership.UserKey `json:"unknown,omitempty"`
	// Entities are the owned entities that were erased with each key, up to 2,000 in all. It is set when Done is.
	Entities map[membership.UserKey][]membership.UserKey `json:"entities,omitempty"`
}

type liftAnswer struct {
	Lifted bool `json:"lifted"`
}

// Erase erases up to [EraseBatchMax] users of one partition, however long that takes, and
// calls progress about once a second until then. It fails if no node answers for 30 s. It is
// idempotent.
func Erase(ctx context.Context, nc *nats.Conn, keys []membership.UserKey, progress func(ErasureProgress)) (*ErasureProgress, error) {
	request := erasureRequest{Erase: keys, Job: nuid.Next(), Recorded: control.Recorded(ctx)}
	for {
		p, err := ask[ErasureProgress](ctx, nc, subject.RequestForget, request, timeouts{attempt: 5 * progressEvery, total: 3 * eraseTimeout})
		if err != nil || p.Done {
			return p, err
		}
		progress(*p)
	}
}

// Lift accepts trait updates for an erased user again, and reports whether they were blocked.
// Messages dated before the erasure are still dropped.
func Lift(ctx context.Context, nc *nats.Conn, key membership.UserKey) (lifted bool, err error) {
	answer, err := ask[liftAnswer](ctx, nc, subject.RequestForget, erasureRequest{Lift: key, Recorded: control.Recorded(ctx)}, timeouts{attempt: eraseTimeout + 2*time.Second, total: 3 * eraseTimeout})
	return err == nil && answer.Lifted, err
}

// erasureRoute reads every form of request on usher.forget.
func (s *services) erasureRoute() ownerRoute {
	return ownerRoute{"forget", eraseTimeout, func(body []byte) (ownerQuery, error) {
		var r erasureRequest
		switch err := json.Unmarshal(body, &r); {
		case err == nil && r.Spare != nil:
			return s.spareQuery(r.Spare)
		case err != nil, r.Lift == "" && len(r.Erase) == 0: // read it as a keyRequest
			return keyRoute("forget", requestedKey, func(ctx context.Context, n *actors.Node, user *keyRequest) (any, error) {
				if _, errs := s.eraseUsers(ctx, n, []membership.UserKey{user.Key}); errs[0] != nil {
					return nil, errs[0]
				}
				return struct{}{}, s.recordDirect(ctx, &r, control.ErasureEntry(1))
			}).decode(body)
		case r.Lift == "":
			return ownerQuery{key: r.Erase[0], serve: func(ctx context.Context, n *actors.Node) (any, error) { return s.erase(ctx, n, &r) }}, s.checkBatch(&r)
		case len(r.Erase) > 0:
			return ownerQuery{}, fmt.Errorf("%w: want erase or lift, not both", errRequest)
		}
		_, err := subject.Encode(string(r.Lift))
		return ownerQuery{key: r.Lift, serve: func(ctx context.Context, _ *actors.Node) (any, error) {
			m := s.node.term.Load()
			if m == nil {
				return nil, errNoMember
			}
			lifted, err := m.bus.LiftErasure(ctx, r.Lift)
			if lifted && err == nil {
				err = s.recordDirect(ctx, &r, control.LiftEntry(1))
			}
			return liftAnswer{lifted}, err
		}}, err
	}}
}

func (s *services) checkBatch(r *erasureRequest) error {
	if r.Job == "" || len(r.Erase) > EraseBatchMax {
		return fmt.Errorf("%w: want a job and at most %d keys", errRequest, EraseBatchMax)
	}
	for _, key := range r.Erase {
		if _, err := subject.Encode(string(key)); err != nil {
			return err
		}
		if s.partition(ownerQuery{key: key}) != s.partition(ownerQuery{key: r.Erase[0]}) {
			return fmt.Errorf("%w: the keys belong to different partitions", errRequest)
		}
	}
	return nil
}

// erasureJobs are a node's jobs, by id.
type erasureJobs struct {
	mu   sync.Mutex
	byID map[string]*erasureJob
}

// erasureJob is one batch of keys. Its fields are guarded by erasureJobs.mu.
type erasureJob struct {
	partition int
	before    uint64 // messages deleted when it began
	done      map[membership.UserKey]erasedKey
	found     []membership.UserKey // by attempts that failed afterwards
	running   chan struct{}        // closed when the current attempt ends; nil between attempts
	err       error                // of the last attempt
	ended     time.Time
	audited   bool // its record is in the audit log
}

// erasedKey is the result of one key's erasure.
type erasedKey struct {
	found    bool                 // some of its data was stored
	entities []membership.UserKey // those on its list that were erased too
}

// erase starts or resumes a job, and waits briefly for it.
func (s *services) erase(ctx context.Context, n *actors.Node, r *erasureRequest) (*ErasureProgress, error) {
	m := s.node.term.Load()
	if m == nil {
		return nil, errNoMember
	}
	p := s.partition(ownerQuery{key: r.Erase[0]})
	deleted, _ := m.bus.ErasureProgress(p)
	job, running := s.resume(n, r, p, deleted)
	select {
	case <-running:
	case <-time.After(progressEvery):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	deleted, left := m.bus.ErasureProgress(p)
	s.erasures.mu.Lock()
	defer s.erasures.mu.Unlock()
	out := &ErasureProgress{Deleted: deleted - min(job.before, deleted), Left: left, Done: len(job.pending(r)) == 0}
	if out.Done {
		job.report(r, out)
	}
	return out, job.err
}

// note records one attempt at a key. A failed one may have deleted the data, so that the next finds nothing.
func (j *erasureJob) note(key membership.UserKey, result erasedKey, err error) {
	foundEarlier := slices.Contains(j.found, key)
	switch {
	case err == nil:
		result.found = result.found || foundEarlier
		j.done[key] = result
	case result.found && !foundEarlier:
		j.found = append(j.found, key)
	}
}

// report fills in the results of a job that is done.
func (j *erasureJob) report(r *erasureRequest, out *ErasureProgress) {
	out.Entities = make(map[membership.UserKey][]membership.UserKey)
	room := namedMax
	for _, key := range r.Erase {
		result := j.done[key]
		if !result.found {
			out.Unknown = append(out.Unknown, key)
		}
		if n := min(room, len(result.entities)); n > 0 {
			out.Entities[key] = result.entities[:n]
			room -= n
		}
	}
}

func (j *erasureJob) pending(r *erasureRequest) []membership.UserKey {
	keys := slices.DeleteFunc(slices.Clone(r.Erase), func(key membership.UserKey) bool {
		_, done := j.done[key]
		return done
	})
	slices.Sort(keys)
	return slices.Compact(keys)
}

// resume begins an attempt at a job's pending keys, unless one is running or too many jobs
// are. The channel is closed when there is news, and nil if the job has to wait.
func (s *services) resume(n *actors.Node, r *erasureRequest, p int, deleted uint64) (*erasureJob, <-chan struct{}) {
	jobs := &s.erasures
	jobs.mu.Lock()
	defer jobs.mu.Unlock()
	busy := 0
	for id, job := range jobs.byID {
		if job.running != nil && job.partition == p {
			busy++
		} else if job.running == nil && time.Since(job.ended) > jobKept {
			delete(jobs.byID, id)
		}
	}
	job := jobs.byID[r.Job]
	if job == nil {
		job = &erasureJob{partition: p, before: deleted, done: make(map[membership.UserKey]erasedKey), ended: time.Now()}
		jobs.byID[r.Job] = job
	}
	if job.running != nil || busy >= jobsMax {
		return job, job.running
	}
	running, keys := make(chan struct{}), job.pending(r)
	job.running, job.err = running, nil
	s.running.Go(func() { // the request that calls this is counted there, so stop still waits
		defer close(running)
		s.attemptJob(n, r, job, keys)
	})
	return job, running
}

func (s *services) attemptJob(n *actors.Node, r *erasureRequest, job *erasureJob, keys []membership.UserKey) {
	ctx, cancel := context.WithTimeout(s.ctx, jobMax)
	defer cancel()
	results, errs := s.eraseUsers(ctx, n, keys)
	err := cmp.Or(errs...)
	if err == nil && !job.audited { // only the running attempt uses it
		err = s.recordDirect(ctx, r, control.ErasureEntry(len(r.Erase)))
		job.audited = err == nil
	}
	s.erasures.mu.Lock()
	defer s.erasures.mu.Unlock()
	for i, key := range keys {
		job.note(key, results[i], errs[i])
	}
	job.running = nil
	job.ended = time.Now()
	job.err = err
}

// eraseUsers erases keys of this node, and waits until their owned entities are erased too. It returns each
// key's result and error.
func (s *services) eraseUsers(ctx context.Context, n *actors.Node, keys []membership.UserKey) (results []erasedKey, errs []error) {
	results = make([]erasedKey, len(keys))
	manifest, err := s.node.conn.Definitions().Manifest(ctx)
	if err != nil {
		return results, slices.Repeat([]error{fmt.Errorf("%w: %w", actors.ErrUnavailable, err)}, len(keys))
	}
	errs, entities := make([]error, len(keys)), len(manifest.Scopes()) > 0
	var all sync.WaitGroup
	for i, key := range keys {
		all.Go(func() {
			user := new(actors.Inspection)
			if entities {
				user, errs[i] = n.Inspect(ctx, key)
				if errs[i] != nil {
					return
				}
			}
			results[i].found, errs[i] = n.Erase(ctx, key)
			listed := len(user.Owned)
			if user.OwnedFull && errs[i] == nil {
				var unlisted []membership.UserKey
				unlisted, errs[i] = s.eraseUnlisted(ctx)
				user.Owned = append(user.Owned, unlisted...)
			}
			for at, entity := range user.Owned {
				var erased bool
				if errs[i] == nil {
					erased, errs[i] = s.awaitOwnedErasure(ctx, entity)
				}
				if erased && at < listed {
					results[i].entities = append(results[i].entities, entity)
				}
			}
		})
	}
	all.Wait()
	return results, errs
}

func (s *services) eraseUnlisted(ctx context.Context) ([]membership.UserKey, error) {
	m := s.node.term.Load()
	if m == nil {
		return nil, errNoMember
	}
	return m.bus.EraseUnlisted(ctx)
}

// awaitOwnedErasure waits until an entity has learned of a user's erasure, and is erased if the user owned it.
// Its partition does that in any case, so an error only delays the result.
func (s *services) awaitOwnedErasure(ctx context.Context, key membership.UserKey) (erased bool, err error) {
	end, err := s.logEnd(ctx, s.partition(ownerQuery{key: key}))
	for {
		if err != nil {
			end, err = s.logEnd(ctx, s.partition(ownerQuery{key: key}))
		} else if entity, unavailable := s.inspect(ctx, key); unavailable == nil && entity.Read >= end && !entity.Erasing {
			return entity.Erased != 0 && entity.OwnedAt == 0, nil
		}
		if err := retry.Sleep(ctx, ownedPoll); err != nil {
			return false, fmt.Errorf("%w: erase %q: %w", actors.ErrUnavailable, key, err)
		}
	}
}

// recordDirect adds to the audit log an erasure request that a NATS client sent itself.
// It runs after the change, so that attempts during a failover leave no records.
func (s *services) recordDirect(ctx context.Context, r *erasureRequest, entry *control.Entry) error {
	if r.Recorded {
		return nil
	}
	return s.node.Control().Record(ctx, control.Actor{Via: control.ViaNATS}, entry)
}
