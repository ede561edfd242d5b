package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
)

// An import that is killed resumes from its record of progress, and no order counts twice.
func TestImportResumesAfterKill(t *testing.T) {
	t.Parallel()
	const users, each = 40, 100 // more events than a lifetime sum keeps individually
	n := serve(t, "--partitions", "2")
	mustRun(t, "apply", "--nats", n.url, write(t, "a.yaml", fmt.Sprintf("audience: exact\nwhen: {sum: total, of: Order, within: lifetime, eq: %d}", each)))
	rows, now := []byte("user_id,event,timestamp,total\n"), time.Now()
	for i := range users * each {
		rows = fmt.Appendf(rows, "u%d,Order,%s,1\n", i%users, now.Add(-time.Duration(1+i)*time.Minute).Format(time.RFC3339))
	}
	args := []string{"import", write(t, "orders.csv", string(rows)), "--nats", n.url, "--json", "--rate"}

	killed := start(t, append(args, "100")...)
	awaitImportProgress(limited(t), t, n.url)
	killed.Kill(t)

	var report struct{ Resumed, Usable int }
	if err := json.Unmarshal([]byte(mustRun(t, append(args, "0")...)), &report); err != nil {
		t.Fatal(err)
	}
	if report.Resumed == 0 || report.Resumed >= users*each || report.Usable != users*each {
		t.Errorf("got %+v", report)
	}
	client := connect(t, n.url)
	for i := range users {
		p, err := client.Profile(limited(t), usher.UserKey(fmt.Sprint("u", i)))
		if err != nil || len(p.Memberships) != 1 {
			t.Errorf("u%d: got %+v, %v", i, p, err)
		}
	}
}

// awaitImportProgress waits until an import has recorded that some events are sent.
func awaitImportProgress(ctx context.Context, t *testing.T, url string) {
	t.Helper()
	nc, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	bucket, err := js.KeyValue(ctx, subject.BucketDefinitions)
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := bucket.Watch(ctx, "import.progress")
	if err != nil {
		t.Fatal(err)
	}
	for entry := range watcher.Updates() {
		var progress struct{ Events int }
		if entry != nil && json.Unmarshal(entry.Value(), &progress) == nil && progress.Events > 0 {
			return
		}
	}
	t.Fatal("the import recorded no progress")
}
