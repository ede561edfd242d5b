package startup

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestStreamOnAudiencesIsReportedOrRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	install := func(wantReported ...string) {
		t.Helper()
		_, err := s.conn.Install(t.Context(), bus.Installation{})
		testutil.Must(t, err)
		var got []string
		for _, f := range bus.Examine(t.Context(), s.access) {
			if f.Check == "streams" && f.Severity == bus.Failure {
				got = append(got, f.About)
			}
		}
		if !slices.Equal(got, wantReported) {
			t.Errorf("streams with errors: got %v, want %v", got, wantReported)
		}
	}
	s.addStream("MINE", subject.AudiencesAll)
	install("MINE")
	testutil.Must(t, s.js.DeleteStream(t.Context(), "MINE"))
	install()

	const codeOverlap = 10065
	for _, pattern := range []string{"audiences.>", "audiences.*.*", "audiences.vip.*", "audiences.vip.>"} {
		_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "MINE", Subjects: []string{pattern}})
		if !errors.Is(err, &jetstream.APIError{ErrorCode: codeOverlap}) {
			t.Errorf("a stream on %s: got %v, want a refusal", pattern, err)
		}
	}

	// Such a stream does not prevent a restore.
	out, err := os.Create(filepath.Join(t.TempDir(), "backup.zip"))
	testutil.Must(t, err)
	_, err = backup.Write(t.Context(), s.conn, out, func(backup.Progress) {})
	testutil.Must(t, errors.Join(err, out.Close()))
	file, err := backup.Open(out.Name())
	testutil.Must(t, err)
	defer file.Close()
	target := newSite(t, account(""))
	target.addStream("MINE", subject.AudiencesAll)
	testutil.Must(t, file.Restore(t.Context(), target.conn, func(backup.Progress) {}))
}

// documentedBlock returns the first code block of the scaling guide or the cluster reference that has a text.
func documentedBlock(t *testing.T, text string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/scale.md")
	testutil.Must(t, err)
	reference, err := os.ReadFile("../../docs/reference/cluster.md")
	testutil.Must(t, err)
	for i, part := range strings.Split(string(guide)+string(reference), "```") {
		if i%2 == 1 && strings.Contains(part, text) {
			_, code, _ := strings.Cut(part, "\n")
			return code
		}
	}
	t.Fatalf("no code block has %q", text)
	return ""
}

// runDocumented sends the request of the page's command `nats request 'SUBJECT' 'BODY'`.
func (s *site) runDocumented(subj string) {
	s.t.Helper()
	quoted := strings.Split(documentedBlock(s.t, "'"+subj+"'"), "'")
	m, err := s.conn.NATS().Request(subj, []byte(quoted[3]), testutil.Timeout)
	testutil.Must(s.t, err)
	var response struct{ Error *jetstream.APIError }
	if err := json.Unmarshal(m.Data, &response); err != nil || response.Error != nil {
		s.t.Fatalf("%s: got %s, want no error", subj, m.Data)
	}
}

func TestDocumentedSourcesCopyEveryTransition(t *testing.T) {
	t.Parallel()
	s := newSite(t, strings.NewReplacer(
		"$USHER_NODE_PASSWORD", "usher", "$SHOP_PASSWORD", "shop", "(16,", "(2,",
		"exports: [", "exports: [\n"+documentedBlock(t, "# exports of USHER"),
		"imports: [", "imports: [\n"+documentedBlock(t, "# imports of SHOP"),
	).Replace(documentedBlock(t, "accounts {")))
	shop := connect(t, bus.Config{InProcess: s.access.InProcess, User: "shop", Password: "shop"})
	s.start(node.Config{}).Apply(`
- {audience: paying, when: {trait: plan, eq: pro}}
- {audience: draft, status: shadow, when: {trait: plan, eq: pro}}`)
	s.runDocumented("$JS.API.STREAM.CREATE.AUDIENCES")
	s.runDocumented("$JS.API.CONSUMER.CREATE.TRANSITIONS.shop")
	shop.runDocumented("$JS.API.STREAM.CREATE.SHOP_AUDIENCES")

	const transitions = 20
	for i := range transitions {
		update := fmt.Appendf(nil, `{"userId": "ann", "traits": {"plan": %q}}`, []string{"pro", "free"}[i%2])
		_, err := shop.js.Publish(t.Context(), "usher.traits.ann", update)
		testutil.Must(t, err)
	}
	for name, js := range map[string]jetstream.JetStream{"AUDIENCES": s.js, "SHOP_AUDIENCES": shop.js} {
		testutil.Eventually(t, func() error {
			stream, err := js.Stream(t.Context(), name)
			testutil.Must(t, err)
			if got := stream.CachedInfo().State; got.Msgs != transitions || got.NumSubjects != 1 {
				return fmt.Errorf("%s: got %+v, want %d messages on one subject", name, got, transitions)
			}
			return nil
		})
	}
	testutil.Eventually(t, func() error { // without acknowledgements, the copy would stop later
		consumer, err := s.js.PushConsumer(t.Context(), subject.StreamTransitions, "shop")
		testutil.Must(t, err)
		if got := consumer.CachedInfo().NumAckPending; got != 0 {
			return fmt.Errorf("unacknowledged transitions: got %d, want 0", got)
		}
		return nil
	})
}
