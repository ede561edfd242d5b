package main

import (
	"cmp"

	"github.com/usher-audiences/usher/internal/destination"
)

func printDestinationStatus(con *console, all []destination.Status) {
	if len(all) == 0 {
		return
	}
	width := len("(all webhooks)")
	for i := range all {
		width = max(width, len(all[i].Name))
	}
	con.print("")
	con.print("%-*s %-7s %-9s %9s %9s %10s %9s %9s %12s", width,
		"DESTINATION", "KIND", "STATE", "PENDING", "LAG", "DELIVERED", "SKIPPED", "FAILURES", "DEAD LETTERS")
	for i := range all {
		s := &all[i]
		con.print("%-*s %-7s %-9s %9d %9v %10d %9d %9d %12d", width, cmp.Or(s.Name, "(all webhooks)"),
			s.Kind, s.State, s.Pending, s.Lag(), s.Delivered, s.SkippedTotal(), s.Failures, s.DeadLetters)
	}
}
