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

// PollAll brings forward the periodic poll of every stream.
func (f *Feed) PollAll() {
	for _, s := range f.hub.all() {
		f.hub.queuePoll(s)
	}
}

// StopPolls keeps the streams from their next periodic poll, so that only a published update can reach them.
func (f *Feed) StopPolls() {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	for _, listening := range f.hub.streams {
		for s := range listening {
			s.polling.timer.Stop()
		}
	}
}
