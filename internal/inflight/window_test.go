package inflight

import "testing"

// TestWindow: one unreleased event stops its key after Max, however many others are released.
func TestWindow(t *testing.T) {
	t.Parallel()
	var w Window
	for i := range Max {
		if w.Admit("u") != nil {
			t.Fatalf("event %d was not admitted", i)
		}
		if i > 0 {
			w.Release("u")
		}
	}
	full := w.Admit("u")
	if full == nil || w.Admit("other") != nil {
		t.Fatal("want only the key u to be full")
	}
	w.Release("u")
	w.Release("other")
	<-full
	if len(w.keys) != 0 {
		t.Errorf("got %v, want no idle key in memory", w.keys)
	}
}
