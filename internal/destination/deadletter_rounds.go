package destination

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	// triedMax bounds the sequences that RedriveAll passes to a round, so that they fit a request.
	triedMax = 50_000
	// quietRoundsMax is how many rounds in a row RedriveAll waits for workers, none of whom finishes.
	quietRoundsMax = 3
)

// Redriven is the result of a redrive.
type Redriven struct {
	Sent      int          `json:"sent" doc:"Dead letters that the destination accepted."`
	Skipped   map[Skip]int `json:"skipped,omitempty" doc:"Dead letters that were dropped without a request, by reason."`
	Deferred  int          `json:"deferred,omitempty" doc:"Dead letters that now wait for their channel's hours. They need no further redrive."`
	Failed    int          `json:"failed" doc:"Dead letters that failed again. They remain."`
	Untried   int          `json:"untried" doc:"Dead letters that were not reached, or have no result yet. They remain."`
	Running   int          `json:"running,omitempty" doc:"Those of the untried that a group's workers are handling. Each is removed when its worker succeeds."`
	LastError string       `json:"lastError,omitempty" doc:"The latest failure."`

	// Err is the cause of LastError.
	Err error `json:"-"`

	// tried has the sequences of the transitions that this redrive attempted, and that failed.
	tried []uint64
}

// RedriveRound is the response on [SubjectRedrive].
type RedriveRound struct {
	Redriven
	Tried []uint64 `json:"tried,omitempty" doc:"The dead letters that this request attempted, and that failed."`
}

// Round returns the result with what a later round needs.
func (r *Redriven) Round() *RedriveRound {
	return &RedriveRound{Redriven: *r, Tried: r.tried[:min(len(r.tried), triedMax)]}
}

// Unsent returns the rest of a summary that begins with the number sent, such as
// ", 1 skipped (1 superseded), 2 failed again".
func (r *Redriven) Unsent() string {
	var reasons []string
	skipped := 0
	for _, reason := range Skips() {
		if n := r.Skipped[reason]; n > 0 {
			reasons = append(reasons, fmt.Sprintf("%d %s", n, reason))
			skipped += n
		}
	}
	text := ""
	if r.Deferred > 0 {
		text += fmt.Sprintf(", %d deferred until the channel's hours", r.Deferred)
	}
	if skipped > 0 {
		text += fmt.Sprintf(", %d skipped (%s)", skipped, strings.Join(reasons, ", "))
	}
	if r.Failed > 0 {
		text += fmt.Sprintf(", %d failed again", r.Failed)
	}
	if r.Running > 0 {
		text += fmt.Sprintf(", %d still running", r.Running)
	}
	if r.Untried > r.Running {
		text += fmt.Sprintf(", %d not tried", r.Untried-r.Running)
	}
	return text
}

// RedriveAll repeats a redrive while it makes progress, and for a while longer if workers are handling dead letters.
// Each round gets the dead letters that have failed in the earlier ones (rule 39d). With an error it returns the totals
// so far, if any.
func RedriveAll(redrive func(tried []uint64) (*RedriveRound, error)) (total *Redriven, err error) {
	var tried []uint64
	quiet := 0 // rounds in a row that have settled nothing
	for {
		round, err := redrive(tried)
		if err != nil {
			return total, err
		}
		if total == nil {
			total = &Redriven{Skipped: map[Skip]int{}}
		}
		settled := total.addRound(round)
		quiet++
		if settled > 0 {
			quiet = 0
		}
		before := len(tried)
		tried = append(tried, round.Tried...)
		slices.Sort(tried)
		tried = slices.Compact(tried) // a group's rounds may continue one redrive

		awaitsWorkers := round.Running > 0 && quiet < quietRoundsMax
		stalled := settled == 0 && len(tried) == before && !awaitsWorkers
		onlyFails := total.Sent == 0 && len(tried) >= redriveFailuresMax
		if round.Untried == 0 || stalled || onlyFails || len(tried) >= triedMax {
			return total, nil
		}
	}
}

// addRound adds a round to the totals, and returns how many dead letters it has sent, deferred or skipped.
func (r *Redriven) addRound(round *RedriveRound) (settled int) {
	r.Sent += round.Sent
	r.Deferred += round.Deferred
	settled = round.Sent + round.Deferred
	for reason, n := range round.Skipped {
		r.Skipped[reason] += n
		settled += n
	}
	// Each round counts all that remain, so only the last one's counts hold.
	r.Failed = round.Failed
	r.Untried = round.Untried
	r.Running = round.Running
	r.LastError = cmp.Or(round.LastError, r.LastError)
	return settled
}
