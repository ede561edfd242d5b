// Package feed forwards to the browser feed of the usher program.
//
// Deprecated: the feed is part of the gateway. Run "usher serve --gateway" or "usher gateway".
package feed

import "github.com/usher-audiences/usher/internal/server/feed"

type (
	// Config configures a [Feed].
	Config = feed.Config
	// Site is the site that a write key stands for.
	Site = feed.Site
	// Feed streams a visitor's memberships to browsers.
	Feed = feed.Feed
	// Change is one entry or exit as a browser receives it.
	Change = feed.Change
)

// ErrToken is returned for a forged, expired or mismatched token.
var ErrToken = feed.ErrToken

// New returns a feed. The caller must close it.
func New(cfg Config) (*Feed, error) { return feed.New(cfg) }
