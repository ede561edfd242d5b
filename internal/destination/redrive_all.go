package destination

import (
	"cmp"
)

// RedriveAll repeats a redrive while it makes progress. With an error it returns the totals so far, if any.
func RedriveAll(redrive func() (*Redriven, error)) (total *Redriven, err error) {
	for {
		round, err := redrive()
		if err != nil {
			return total, err
		}
		if total == nil {
			total = &Redriven{Skipped: map[Skip]int{}}
		}
		settled := round.Sent
		for reason, n := range round.Skipped {
			total.Skipped[reason] += n
			settled += n
		}
		// Each round counts all that remain, so only the last one's counts hold.
		total.Sent, total.Failed, total.Untried = total.Sent+round.Sent, round.Failed, round.Untried
		total.LastError = cmp.Or(round.LastError, total.LastError)
		if round.Untried == 0 || settled == 0 {
			return total, nil
		}
	}
}
