package parallel

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestCallersDuringAReadShareTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared SharedRead[int]
		reads, finish, results := 0, make(chan struct{}), make(chan int)
		read := func() (int, error) {
			reads++
			number := reads
			<-finish
			return number, nil
		}
		call := func() {
			go func() {
				number, _ := shared.Do(t.Context(), read)
				results <- number
			}()
			synctest.Wait()
		}
		for range 4 {
			call()
		}
		if reads != 1 {
			t.Errorf("got %d reads at once, want 1", reads)
		}
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := shared.Do(cancelled, read); !errors.Is(err, context.Canceled) {
			t.Errorf("a caller who gave up: got %v, want %v", err, context.Canceled)
		}
		finish <- struct{}{}
		if got := <-results; got != 1 {
			t.Errorf("the first caller: got read %d, want 1", got)
		}
		close(finish)
		for range 3 {
			if got := <-results; got != 2 {
				t.Errorf("a caller during the first read: got read %d, want 2", got)
			}
		}
		call()
		if got := <-results; got != 3 {
			t.Errorf("a caller after both: got read %d, want 3", got)
		}
	})
}
