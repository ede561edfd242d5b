package session_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
)

// TestTourOfOneSignIn runs the cases of docs/internals/sign-in.md, with that page's audiences and calls.
func TestTourOfOneSignIn(t *testing.T) {
	t.Parallel()
	audiences := tourBlock(t, "yaml")
	order, identify, _ := strings.Cut(tourBlock(t, "json"), "\n")

	t.Run("the user is evaluated once", func(t *testing.T) {
		t.Parallel()
		p := newUserSet(t, compileYAML(t, 1, audiences))
		p.event("a1", order)
		demandTransitions(t, p.settle(p.event("ann", identify)), "a1 exited buyer by merge", "ann entered buyer by merge")
	})
	t.Run("a guest's late event", func(t *testing.T) {
		t.Parallel()
		p := newUserSet(t, compileYAML(t, 1, audiences))
		demandTransitions(t, p.settle(p.event("ann", identify)), "ann entered coupon by session_start")
		p.settle(p.event("bob", `{"type":"identify","userId":"bob","anonymousId":"a1"}`))
		late := fmt.Sprintf(`{"timestamp":%d,%s`, start, order[1:])
		demandTransitions(t, p.settle(p.event("a1", late)), "ann entered buyer by event", "ann exited coupon by event")
		demandTransitions(t, p.settle(p.event("a1", order)), "a1 entered buyer by session_start")
	})
	t.Run("a chain of sign-ins", func(t *testing.T) {
		t.Parallel()
		p := newUserSet(t, compileYAML(t, 1, audiences))
		p.event("a1", order)
		link := p.event("ann", identify)
		demandTransitions(t, p.settle(p.event("c7", `{"type":"identify","userId":"c7","previousId":"ann"}`)))
		demandTransitions(t, p.settle(link), "a1 exited buyer by merge", "c7 entered buyer by merge")
		back := p.event("ann", `{"type":"identify","userId":"ann","previousId":"c7"}`)
		demandTransitions(t, p.settle(back), "c7 exited buyer by merge", "ann entered buyer by merge")
	})
	t.Run("a missing response", func(t *testing.T) {
		t.Parallel()
		p := newUserSet(t, compileYAML(t, 1, audiences))
		p.event("a1", order)
		link := p.event("ann", identify)
		p.late += mergeTimeoutMillis
		deadline := p.step("ann", rules.Input{Kind: rules.TickInput})
		demandTransitions(t, p.settle(deadline), "ann entered coupon by session_start")
		demandTransitions(t, p.settle(link),
			"a1 exited buyer by merge", "ann entered buyer by merge", "ann exited coupon by merge")
	})
}

// tourBlock returns the tour's first code block in a language.
func tourBlock(t *testing.T, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/internals/sign-in.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "```"+language+"\n")
	block, _, found := strings.Cut(rest, "\n```")
	if !found {
		t.Fatalf("got no %s block in the tour, want one", language)
	}
	return block
}
