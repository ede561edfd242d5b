package useragent

import (
	"slices"
	"testing"
)

func android(device string) string {
	return "Mozilla/5.0 (Linux; Android 15; " + device + ")" + blink + "Chrome/146.0.0.0 Mobile Safari/537.36"
}

func TestVisitorsAreNoCrawlers(t *testing.T) {
	t.Parallel()
	for _, text := range append(browsers(),
		android("CPH2600 Build/AP3A.240617.008; wv")+" Instagram 406.0.0.58.159 Android",
		android("Pixel 9; wv")+" MetaIAB Facebook",
		android("Pixel 9; wv")+" Viber/22.1.0.0",
		android("Pixel 9")+" SogouMobileBrowser/5.6.3",
		android("ViewSonic V500"), android("HTC Butterfly"), android("CUBOT X19"),
		iPhone+"Mobile/15E148 [FBAN/FBIOS;FBAV/450.0.0.38.108]",
		iPhone+"Mobile/15E148 [FBAN/WhatsAppSMBIPhone]",
		browsers()[0]+" Code/1.115.0 Electron/39.8.5",
		"okhttp/4.12.0", "axios/1.7.2", "node-fetch/1.0",
	) {
		if isCrawler(text) {
			t.Errorf("%s: got a crawler, want a visitor", text)
		}
	}
}

func TestCrawlersThatNameABrowser(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Storebot-Google/1.0", "Chrome-Lighthouse", "NewRelicSynthetics/1.0", "PingdomTMS/2020.2", "GTmetrix"} {
		if text := browsers()[0] + " " + name; !isCrawler(text) {
			t.Errorf("%s: got a visitor, want a crawler", text)
		}
	}
}

// An update of the list may respell a pattern, which would then apply again.
func TestIgnoredPatternsAreListed(t *testing.T) {
	t.Parallel()
	listed := patternLines(listedText)
	for _, line := range patternLines(ignoredText) {
		if !slices.Contains(listed, line) {
			t.Errorf("%s is no longer listed: ignore its successor instead", line)
		}
	}
}
