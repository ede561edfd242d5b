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
			case strings.HasPrefix(string(content), "# Moved"):
				t.Errorf("%s: link %s: the page has moved", name, m[0])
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

// TestPrintedLinks keeps the pages and anchors that released programs print. TestAlerts checks those of the alert rules.
func TestPrintedLinks(t *testing.T) {
	const printed = `
		backup.md benchmarks.md browser.md cluster.md#spread-streams-after-adding-servers consent.md
		destinations.md entities.md existing-nats.md#staging gateway.md identity.md import.md limits.md move.md
		nats-api.md operations.md#a-full-disk operations.md#a-lost-server operations.md#a-network-fault
		operations.md#log_gap operations.md#log_tail_lost privacy.md recipes.md retention.md#anonymous-visitors
		security.md#stored-secrets sizing.md snowplow.md stored-syncs.md sync.md
		upgrade-older.md#from-evaluation-1 upgrade-older.md#snapshot-migration
		upgrade-older.md#update-the-nats-configuration upgrade.md webhooks.md`
	for link := range strings.FieldsSeq(printed) {
		page, anchor, _ := strings.Cut("docs/"+link, "#")
		if _, err := os.Stat(page); err != nil {
			t.Errorf("link %s: %v", link, err)
		} else if anchor != "" && !hasAnchor(t, page, anchor) {
			t.Errorf("link %s: no such heading", link)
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
