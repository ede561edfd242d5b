package repeats

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPartitionsShareOneLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var folder Folder
		var out strings.Builder
		log := slog.New(folder.Handler(slog.NewTextHandler(&out, nil)))
		expect := func(when, want string) {
			t.Helper()
			synctest.Wait()
			folder.mu.Lock()
			defer folder.mu.Unlock()
			if got := regexp.MustCompile(`time=\S+ level=\S+ msg=`).ReplaceAllString(out.String(), ""); got != want {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
			out.Reset()
		}

		for _, p := range []int{2, 7, 0, 1, 2} {
			log.Info("moved", "partition", p, "epoch", p, "to", "a", "took", time.Duration(p)*time.Second)
		}
		log.Info("moved", "partition", 3, "to", "b")
		log.With("node", "c").Info("moved", "partition", 4, "to", "b")
		log.Warn("broken", "partition", 5)
		log.Info("other", "seq", 1)
		expect("at once", "broken partition=5\nother seq=1\n")
		<-time.After(foldWindow)
		expect("after the window",
			"moved to=a partitions=0-2,7 slowest=7s\nmoved to=b partitions=3\nmoved node=c to=b partitions=4\n")

		folder.Hold("noise")
		for p := range 3 {
			log.Info("started", "partition", p)
			log.Info("noise")
			<-time.After(time.Minute)
		}
		expect("while held", "")
		folder.Flush()
		log.Info("noise")
		expect("after the flush", "started partitions=0-2\nnoise\n")
	})
}
