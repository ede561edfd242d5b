//go:build browsers

package browsers

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// elementKey is WebDriver's name for the field with an element's id.
const elementKey = "element-6066-11e4-a52e-4f735466cecf"

// page is a browser's window. Its methods wait until they succeed, and take elements as XPath expressions.
type page struct {
	t   *testing.T
	run driver
}

func button(text string) string {
	return fmt.Sprintf(`//button[not(@disabled)][descendant-or-self::*[normalize-space()=%q]]`, text)
}

func link(text string) string { return fmt.Sprintf(`//a[normalize-space()=%q]`, text) }

func field(label string) string {
	return fmt.Sprintf(`//*[@id=//label[normalize-space()=%q]/@for]`, label)
}

// open loads a URL. From then on, an uncaught error fails the next call of text.
func (p page) open(url string) {
	p.t.Helper()
	_, err := p.run(command{name: "Navigate", path: "url", params: object{"url": url}})
	testutil.Must(p.t, err)
	p.evaluate(`
		const record = (event) => { document.body.dataset.uncaught = event.message ?? event.reason }
		window.addEventListener('error', record)
		window.addEventListener('unhandledrejection', record)`)
}

func (p page) evaluate(script string) string {
	p.t.Helper()
	params := object{"script": script, "args": []any{}}
	data, err := p.run(command{name: "ExecuteScript", path: "execute/sync", params: params})
	testutil.Must(p.t, err)
	var result struct{ Value string }
	testutil.Must(p.t, json.Unmarshal(data, &result))
	return result.Value
}

// text returns the visible text, with one space between words.
func (p page) text() string {
	p.t.Helper()
	if uncaught := p.evaluate(`return document.body.dataset.uncaught`); uncaught != "" {
		p.t.Fatalf("the page has an uncaught error: %s", uncaught)
	}
	return strings.Join(strings.Fields(p.evaluate(`return document.body.innerText`)), " ")
}

// await waits until the text matches a pattern, and returns the submatches.
func (p page) await(pattern string) (found []string) {
	p.t.Helper()
	want := regexp.MustCompile(pattern)
	testutil.Eventually(p.t, func() error {
		got := p.text()
		found = want.FindStringSubmatch(got)
		if found == nil {
			return fmt.Errorf("got %q, want %s", got, want)
		}
		return nil
	})
	return found
}

func clickCommand() command { return command{name: "ElementClick", path: "click", params: object{}} }

func (p page) click(element string) {
	p.t.Helper()
	p.act(element, clickCommand())
}

func (p page) fill(element, text string) {
	p.t.Helper()
	p.act(element, command{name: "ElementClear", path: "clear", params: object{}})
	p.act(element, command{name: "ElementSendKeys", path: "value", params: object{"text": text}})
}

// clickUntil repeats a click until a text appears. WebDriver clicks a position, so it misses an element that moves
// while the page is still loading its parts.
func (p page) clickUntil(element, want string) {
	p.t.Helper()
	testutil.Eventually(p.t, func() error {
		got := p.text()
		if strings.Contains(got, want) {
			return nil
		}
		return errors.Join(fmt.Errorf("got %q, want %s", got, want), p.try(element, clickCommand()))
	})
}

// act runs a command on an element.
func (p page) act(element string, c command) {
	p.t.Helper()
	testutil.Eventually(p.t, func() error { return p.try(element, c) })
}

// try is one attempt of act.
func (p page) try(element string, c command) error {
	p.t.Helper()
	data, err := p.run(command{name: "FindElement", path: "element", params: object{"using": "xpath", "value": element}})
	if err != nil {
		return fmt.Errorf("find %s in %q: %w", element, p.text(), err)
	}
	var found struct{ Value map[string]string }
	testutil.Must(p.t, json.Unmarshal(data, &found))
	id := found.Value[elementKey]
	c.params["id"] = id
	_, err = p.run(command{name: c.name, path: "element/" + id + "/" + c.path, params: c.params})
	return err
}
