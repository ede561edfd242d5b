package feed

import "time"

// SkipActors makes a new feed read the transitions stream, as under outdated NATS files.
func (f *Feed) SkipActors() {
	f.files.err, f.files.checked = errOutdated, time.Now().Add(time.Hour)
}

// SendReasons sets [Config.Because] on a new feed.
func (f *Feed) SendReasons() { f.cfg.Because = true }

// BlockSearches takes every turn to search the transitions stream.
func (f *Feed) BlockSearches() {
	for range searchingMax {
		f.searching <- struct{}{}
	}
}
