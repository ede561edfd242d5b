package sdkevent

import (
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// How old the sentAt of a request can be although the sender's clock is right.
const (
	// retryMax covers the retries of server SDKs that keep the first sentAt.
	retryMax = 15 * time.Minute
	// offlineMax covers a batch that waited on a device, for a network or for the
	// next start of the app.
	offlineMax = 365 * 24 * time.Hour
)

// normalizeTimestamp settles when the event happened, by the receiver's clock.
func (e *Event) normalizeTimestamp(src *Source) {
	corrected := e.Forwarded() && e.timestamp != nil // by the first collector
	if e.timestamp == nil {
		e.timestamp = e.originalTimestamp
	}
	if e.timestamp == nil {
		return
	}
	at, form := parseTime(e.timestamp)
	sentAt, sentForm := parseTime(e.sentAt)
	if form == unreadable {
		// If the SDK itself wrote the time, in a calendar that cannot be read, the
		// event counts at its arrival. A caller's bad timestamp is left to be rejected.
		unreadableSentAt := e.sentAt != nil && sentForm == unreadable
		if unreadableSentAt || e.fromOfflineSDK(src) {
			e.timestamp = nil
		}
		return
	}
	var skew int64
	if sentForm != unreadable && !corrected {
		skew = e.clockSkew(src, sentAt)
	}
	if skew != 0 || form == localized {
		e.timestamp = quote(membership.FormatTime(at + skew))
	}
}

// clockSkew returns the milliseconds to add to the sender's times. A sentAt in
// the future proves a wrong clock. One in the past proves it only if the request
// cannot have waited that long.
func (e *Event) clockSkew(src *Source, sentAt int64) int64 {
	receivedAt := src.ReceivedAt
	if first, form := parseTime(e.receivedAt); form != unreadable {
		receivedAt = first
	}
	behind := receivedAt - sentAt
	switch {
	case receivedAt == 0:
		return 0
	case behind < 0:
		return behind
	case behind <= retryMax.Milliseconds(), src.Retried:
		return 0
	case behind <= offlineMax.Milliseconds() && e.fromOfflineSDK(src):
		return 0
	default:
		return behind
	}
}

// fromOfflineSDK reports whether the event comes from Segment's Kotlin, Swift or
// C# SDK. They write sentAt into a batch file once and upload it any time later.
// The Swift SDK shares its User-Agent with an older one that does not, so only
// its library name identifies it.
func (e *Event) fromOfflineSDK(src *Source) bool {
	product, _, _ := strings.Cut(src.UserAgent, "/")
	for _, name := range []string{product, e.Context("library", "name")} {
		switch strings.ToLower(name) {
		case "analytics-kotlin", "analytics-swift", "analytics.csharp", "analytics-csharp":
			return true
		}
	}
	return false
}
