package useragent

import (
	_ "embed" // for the patterns
	"regexp"
	"slices"
	"strings"
	"sync"
)

var (
	// listedText has the patterns of the crawler-user-agents project.
	//
	//go:embed crawlers/listed.txt
	listedText string
	// ignoredText has those of its patterns that also match people.
	//
	//go:embed crawlers/ignored.txt
	ignoredText string
)

// patternLines returns the lines of a text, except comments and empty ones.
func patternLines(text string) []string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return slices.DeleteFunc(lines, func(line string) bool { return line[0] == '#' })
}

// loadListed compiles the list on first use. A match has its pattern as the family.
var loadListed = sync.OnceValue(func() (list patterns) {
	ignored := patternLines(ignoredText)
	for _, line := range patternLines(listedText) {
		if slices.Contains(ignored, line) {
			continue
		}
		re := regexp.MustCompile(line)
		list.add(re, line, func(text string) (string, string) {
			if re.MatchString(text) {
				return line, ""
			}
			return "", ""
		})
	}
	return list
})

// isCrawler asks the list only about what claims to be a browser. It also names HTTP libraries, such as okhttp,
// with which apps and servers send real events.
func isCrawler(text string) bool {
	in := newInput(text)
	if loadTables().isRobot(in) {
		return true
	}
	if !strings.HasPrefix(text, "Mozilla/") {
		return false
	}
	found, _ := loadListed().find(in)
	return found != ""
}
