package deploy

import (
	"bytes"
	"os"
	"testing"
)

// Flux drops symbolic links from a chart, so the chart has copies of the account files.
func TestChartHasCopiesOfTheAccounts(t *testing.T) {
	t.Parallel()
	files, err := os.ReadDir("helm/usher/files")
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d files, %v", len(files), err)
	}
	for _, f := range files {
		got, _ := os.ReadFile("helm/usher/files/" + f.Name())
		want, err := Files.ReadFile("nats/" + f.Name())
		if err != nil || !f.Type().IsRegular() || !bytes.Equal(got, want) {
			t.Errorf("helm/usher/files/%s must be a regular file that equals nats/%[1]s (%v)", f.Name(), err)
		}
	}
}
