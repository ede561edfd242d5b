package useragent

import (
	"path"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"

	"github.com/ua-parser/uap-go/uaparser"
)

// The families that mark a crawler.
const (
	crawlerDevice  = "Spider"
	crawlerBrowser = "HeadlessChrome"
)

// pattern is one of the library's patterns.
type pattern struct {
	requires requirement
	template string                                     // of the family, such as "$1 Mobile"
	match    func(text string) (family, version string) // the family is empty without a match
}

// patterns are tried in order.
type patterns []pattern

func (list *patterns) add(re *regexp.Regexp, template string, match func(string) (string, string)) {
	tree, _ := syntax.Parse(re.String(), syntax.Perl) // cannot fail: it has been compiled
	*list = append(*list, pattern{requires: require([]string{""}, tree), template: template, match: match})
}

// find returns the result of the first pattern that matches.
func (list patterns) find(in *input) (family, version string) {
	for i := range list {
		if !list[i].requires.metBy(in) {
			continue
		}
		if family, version := list[i].match(in.text); family != "" {
			return family, version
		}
	}
	return "", ""
}

// groupReference matches a reference to a group in a template.
var groupReference = regexp.MustCompile(`\$\w+`)

// detector returns a function that reports whether find gives a family of one word. It seldom needs to call find:
// either the input has that word, or one of the few patterns whose template can compose it must match.
func (list patterns) detector(family string) func(*input) bool {
	composes := func(word string) bool {
		glob := groupReference.ReplaceAllString(word, "*")
		matches, _ := path.Match(glob, family) // an invalid glob has characters that the family lacks
		return matches && glob != "*"
	}
	var composing patterns
	for _, p := range list {
		if slices.ContainsFunc(strings.Fields(p.template), composes) {
			composing = append(composing, p)
		}
	}
	return func(in *input) bool {
		if !strings.Contains(in.text, family) {
			if found, _ := composing.find(in); found == "" {
				return false
			}
		}
		found, _ := list.find(in)
		return found == family
	}
}

// tables holds all patterns. It never changes.
type tables struct {
	browsers, systems, devices patterns
	isSpider, isHeadless       func(*input) bool
}

func (t *tables) isRobot(in *input) bool { return t.isSpider(in) || t.isHeadless(in) }

// loadTables compiles the patterns on first use, because most commands never need them.
var loadTables = sync.OnceValue(func() *tables {
	library, _ := uaparser.New() // cannot fail with the built-in patterns
	t := new(tables)
	for _, p := range library.UA {
		t.browsers.add(p.Reg, p.FamilyReplacement, func(text string) (string, string) {
			var browser uaparser.UserAgent
			p.Match(text, &browser)
			return browser.Family, browser.ToVersionString()
		})
	}
	for _, p := range library.OS {
		t.systems.add(p.Reg, p.OSReplacement, func(text string) (string, string) {
			var os uaparser.Os
			p.Match(text, &os)
			return os.Family, os.ToVersionString()
		})
	}
	for _, p := range library.Device {
		t.devices.add(p.Reg, p.DeviceReplacement, func(text string) (string, string) {
			var device uaparser.Device
			p.Match(text, &device)
			return device.Family, ""
		})
	}
	t.isSpider = t.devices.detector(crawlerDevice)
	t.isHeadless = t.browsers.detector(crawlerBrowser)
	return t
})
