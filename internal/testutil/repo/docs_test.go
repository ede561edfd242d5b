package repo

import (
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestLinks follows every link from one page of the documentation to another
// file of the repository.
func TestLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	pages := 0
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules" || name == "bin") {
			return filepath.SkipDir
		}
		if d.IsDir() || filepath.Ext(name) != ".md" {
			return nil
		}
		pages++
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			target, err := url.Parse(m[1])
			if err != nil {
				t.Errorf("%s: link %s: %v", name, m[1], err)
				continue
			}
			if target.IsAbs() {
				continue
			}
			file := name
			if target.Path != "" {
				file = filepath.Join(filepath.Dir(name), filepath.FromSlash(target.Path))
			}
			if _, err := os.Stat(file); err != nil {
				t.Errorf("%s: link %s: %v", name, m[1], err)
			} else if target.Fragment != "" && !hasAnchor(t, file, target.Fragment) {
				t.Errorf("%s: link %s: no such heading", name, m[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if pages == 0 {
		t.Error("found no page")
	}
}

// TestLinksInGo follows every reference from production Go to the manual. An explicit anchor only forwards old links to
// another page, unless it names an alert.
func TestLinksInGo(t *testing.T) {
	link := regexp.MustCompile(`(docs/[\w/.-]+\.md)(?:#([\w-]+))?`)
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules") {
			return filepath.SkipDir
		}
		if d.IsDir() || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(name)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			page, anchor := m[1], m[2]
			content, err := os.ReadFile(page)
			switch {
			case err != nil:
				t.Errorf("%s: link %s: %v", name, m[0], err)
			case anchor != "" && !hasAnchor(t, page, anchor):
				t.Errorf("%s: link %s: no such heading", name, m[0])
			case strings.Contains(string(content), `<a id="`+anchor+`">`) && !strings.HasPrefix(anchor, "Usher"):
				t.Errorf("%s: link %s: the section has moved", name, m[0])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestPrintedLinks keeps the addresses that released programs print. Each is a path in that release's own source, so a
// page may move if the site redirects its old path.
func TestPrintedLinks(t *testing.T) {
	const printed = `
		backup.md benchmarks.md browser.md cluster.md consent.md destinations.md entities.md existing-nats.md gateway.md
		identity.md import.md limits.md move.md nats-api.md operations.md privacy.md recipes.md retention.md security.md
		sizing.md snowplow.md stored-syncs.md sync.md upgrade-older.md upgrade.md webhooks.md`
	redirects := siteRedirects(t)
	for name := range strings.FieldsSeq(printed) {
		page := "docs/" + name
		if target, moved := redirects[page]; moved {
			page, _, _ = strings.Cut(target, "#")
		}
		if _, err := os.Stat(page); err != nil {
			t.Errorf("%s has neither a page nor a redirect to one: %v", name, err)
		}
	}
}

// siteRedirects returns the target of each page that the site redirects.
func siteRedirects(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("mkdocs.yml")
	if err != nil {
		t.Fatal(err)
	}
	redirects := make(map[string]string)
	for _, m := range regexp.MustCompile(`(?m)^ +(docs/\S+\.md): (\S+)$`).FindAllStringSubmatch(string(text), -1) {
		redirects[m[1]] = m[2]
	}
	return redirects
}

// TestPrintedAnchors keeps the anchors of the operations page. Released alert rules link to that page on the main
// branch, where nothing redirects, and released programs print its other anchors.
func TestPrintedAnchors(t *testing.T) {
	const printed = `
		a-full-disk a-lost-server a-network-fault durable-consumers apply_blocked backfill_short log_ahead log_gap
		log_tail_lost register_differed secret_unreadable snapshot_unusable step_panicked transfers_stuck transitions_lost
		UsherAlarm UsherAllDown UsherAllGatewaysDown UsherApplyBlocked UsherBuildsDisagree UsherCheckpointOld UsherClock
		UsherDeadLetters UsherDeadlinesLate UsherDestinationFailing UsherDestinationLagging UsherDiskFilling
		UsherDoctorError UsherDoctorStale UsherDoctorWarning UsherDown UsherFenced UsherForced UsherGatewayDown
		UsherInDoubt UsherLagging UsherLeaseExpired UsherMembersDisagree UsherNATSDisconnected UsherNATSFlapping
		UsherNotReady UsherPartitionRestarting UsherPartitionWithTwoOwners UsherPartitionWithoutOwner UsherRejecting
		UsherSlow UsherSyncFailing UsherSyncStale`
	for anchor := range strings.FieldsSeq(printed) {
		if !hasAnchor(t, "docs/operations.md", anchor) {
			t.Errorf("docs/operations.md lacks the anchor %s", anchor)
		}
	}
}

// hasAnchor reports whether a page has an explicit anchor, or a heading that GitHub
// gives that anchor.
func hasAnchor(t *testing.T, page, anchor string) bool {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.+)$`).FindAllStringSubmatch(string(text), -1) {
		words := regexp.MustCompile(`[^\w -]`).ReplaceAllString(strings.ToLower(heading[1]), "")
		if strings.ReplaceAll(words, " ", "-") == anchor {
			return true
		}
	}
	return strings.Contains(string(text), `<a id="`+anchor+`">`)
}
