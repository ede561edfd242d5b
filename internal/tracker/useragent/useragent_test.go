package useragent

import (
	"math/rand/v2"
	"reflect"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"

	"github.com/ua-parser/uap-go/uaparser"

	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	blink  = " AppleWebKit/537.36 (KHTML, like Gecko) "
	webKit = " AppleWebKit/605.1.15 (KHTML, like Gecko) "
	iPhone = "Mozilla/5.0 (iPhone; CPU iPhone OS 17_4 like Mac OS X)" + webKit
)

func browsers() []string {
	return []string{
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64)" + blink + "Chrome/131.0.0.0 Safari/537.36",
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64)" + blink + "Chrome/131.0.0.0 Safari/537.36 Edg/131.0.2903.70",
		"Mozilla/5.0 (Macintosh; Intel Mac OS X 10_15_7)" + webKit + "Version/17.4 Safari/605.1.15",
		"Mozilla/5.0 (X11; Ubuntu; Linux x86_64; rv:133.0) Gecko/20100101 Firefox/133.0",
		"Mozilla/5.0 (Linux; Android 10; K)" + blink + "Chrome/131.0.0.0 Mobile Safari/537.36",
		"Mozilla/5.0 (Linux; Android 14; SM-S918B)" + blink + "SamsungBrowser/26.0 Chrome/122.0.0.0 Mobile Safari/537.36",
		iPhone + "Version/17.4 Mobile/15E148 Safari/604.1",
		iPhone + "Mobile/15E148 Instagram 312.0.2.19.110 (iPhone14,5; iOS 17_4; en_US)",
	}
}

func crawlers() []string {
	return []string{
		"Mozilla/5.0 (compatible; Googlebot/2.1; +http://www.google.com/bot.html)",
		"Mozilla/5.0 (X11; Linux x86_64)" + blink + "HeadlessChrome/131.0.0.0 Safari/537.36",
		"Mozilla/5.0 (Linux; Android 9; " + strings.Repeat("x", 80) + "; Spider Build/1)",
		"a \u017fpider",
	}
}

// hostile returns long strings, some of which have the literals of expensive patterns without matching them.
func hostile() []string {
	var all []string
	for _, part := range []string{"a", "; ", "\xff", "ſK", "bot/ Android iPhone ", " Build/; Mozilla Mobile", "SPIDER-CRAWL/BOT"} {
		all = append(all, strings.Repeat(part, TextMax)[:TextMax])
	}
	return all
}

var library = sync.OnceValue(func() *uaparser.Parser {
	parser, _ := uaparser.New(uaparser.WithCacheSize(1)) // cannot fail with the built-in patterns
	return parser
})

func parseWithLibrary(text string) (agent Agent, robot bool) {
	browser, os, device := library().ParseUserAgent(text), library().ParseOs(text), library().ParseDevice(text)
	robot = device.Family == "Spider" || browser.Family == "HeadlessChrome"
	if browser.Family != "Other" {
		agent.Browser, agent.BrowserVersion = browser.Family, browser.ToVersionString()
	}
	if os.Family != "Other" {
		agent.OS, agent.OSVersion = os.Family, os.ToVersionString()
	}
	if !robot {
		agent.DeviceType = deviceType(text, os.Family)
	}
	return agent, robot
}

func compareWithLibrary(t *testing.T, text string) {
	t.Helper()
	text = text[:min(len(text), TextMax)]
	want, robot := parseWithLibrary(text)
	if got := loadTables().isRobot(newInput(text)); got != robot {
		t.Errorf("%q is a robot: got %t, want %t", text, got, robot)
	}
	if got := parse(text); got != want {
		t.Errorf("%q: got %+v, want %+v", text, got, want)
	}
}

func FuzzParseEqualsLibrary(f *testing.F) {
	for _, text := range slices.Concat(browsers(), crawlers(), hostile()) {
		f.Add(text)
	}
	f.Add("Mozilla/5.0 (Linux; Android 9; CUBOT X19)" + blink)
	f.Fuzz(compareWithLibrary)
}

// example returns a random text that matches re, apart from its anchors.
func example(random *rand.Rand, re *syntax.Regexp) string {
	var text strings.Builder
	times := 1
	switch re.Op {
	case syntax.OpLiteral:
		for _, r := range re.Rune {
			for re.Flags&syntax.FoldCase != 0 && random.IntN(2) == 0 {
				r = unicode.SimpleFold(r)
			}
			text.WriteRune(r)
		}
	case syntax.OpCharClass:
		return string(re.Rune[random.IntN(len(re.Rune))])
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "~"
	case syntax.OpAlternate:
		return example(random, re.Sub[random.IntN(len(re.Sub))])
	case syntax.OpQuest, syntax.OpStar:
		times = random.IntN(2)
	case syntax.OpPlus:
		times = 1 + random.IntN(2)
	case syntax.OpRepeat:
		times = re.Min
		if re.Max != re.Min {
			times += random.IntN(2)
		}
	}
	for range times {
		for _, part := range re.Sub {
			text.WriteString(example(random, part))
		}
	}
	return text.String()
}

func TestNoPatternIsSkippedForItsOwnExamples(t *testing.T) {
	t.Parallel()
	var expressions []*regexp.Regexp
	for _, p := range library().UA {
		expressions = append(expressions, p.Reg)
	}
	for _, p := range library().OS {
		expressions = append(expressions, p.Reg)
	}
	for _, p := range library().Device {
		expressions = append(expressions, p.Reg)
	}
	all, random := loadTables(), rand.New(rand.NewPCG(1, 1))
	for i, p := range slices.Concat(all.browsers, all.systems, all.devices) {
		source := expressions[i].String()
		tree, err := syntax.Parse(source, syntax.Perl)
		testutil.Must(t, err)
		for range len(source) / 2 {
			if text := example(random, tree); !p.requires.metBy(newInput(text)) {
				t.Fatalf("%s is skipped for %q", source, text)
			}
		}
		compareWithLibrary(t, example(random, tree))
	}
}

func TestMostPatternsAreSkipped(t *testing.T) {
	t.Parallel()
	all := loadTables()
	for _, text := range browsers() {
		in := newInput(text)
		skipped := func(p pattern) bool { return !p.requires.metBy(in) }
		if tried := slices.DeleteFunc(slices.Concat(all.browsers, all.systems), skipped); len(tried) > 25 {
			t.Errorf("%s: got %d patterns to try, want at most 25", text, len(tried))
		}
	}
}

func TestCacheRemembersTheFirstBytes(t *testing.T) {
	t.Parallel()
	var cache Cache
	text := browsers()[0] + strings.Repeat(" ", TextMax)
	if got, known := cache.Known(text); known {
		t.Errorf("a new user agent: got %+v, want it unknown", got)
	}
	cache.Parse(text + crawlers()[0])
	want := parse(text)
	if got, known := cache.Known(text); !known || !reflect.DeepEqual(got, want.defaults()) || want.Browser != "Chrome" {
		t.Errorf("got %+v, %t; want %+v with Chrome", got, known, want)
	}
	for _, repeated := range []bool{false, true} {
		if crawler, known := cache.IsCrawler(crawlers()[0]); !crawler || known != repeated {
			t.Errorf("a crawler: got %t, %t; want true, %t", crawler, known, repeated)
		}
	}
}

// BenchmarkNewUserAgent alternates with the library, and reports how many times faster than that it is.
func BenchmarkNewUserAgent(b *testing.B) {
	for _, c := range []struct {
		name  string
		texts []string
	}{
		{"browsers", browsers()},
		{"crawlers", crawlers()},
		{"hostile", hostile()},
	} {
		b.Run(c.name, func(b *testing.B) {
			loadTables()
			library()
			var ours, theirs time.Duration
			for i := 0; b.Loop(); i++ {
				text := c.texts[i%len(c.texts)] + strconv.Itoa(i)
				start := time.Now()
				got := parse(text)
				ours += time.Since(start)
				start = time.Now()
				want, _ := parseWithLibrary(text)
				theirs += time.Since(start)
				if got != want {
					b.Fatalf("%q: got %+v, want %+v", text, got, want)
				}
			}
			b.ReportMetric(float64(ours)/float64(b.N), "ns/op")
			b.ReportMetric(float64(theirs)/float64(ours), "times-faster")
		})
	}
}
