package partition

import (
	"github.com/usher-audiences/usher/internal/wire/logfilter"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// An owner has decoded each message anyway, so it collects the keys from which its driver builds the log's filters
// (rule 11). No decision depends on them.

// FilterBus is a [Bus] that stores filters of the logs. A machine needs one if [Config.FilterLog] is set.
type FilterBus interface {
	StoreFilter(p int, s StoreFilter)
}

// StoreFilter reports the keys in a range of the log. It has no answer, and may be dropped.
type StoreFilter struct{ Range *logfilter.Range }

func (StoreFilter) isEffect() {}

// indexUnder notes the key of a message that was decoded.
func (lr *logReader) indexUnder(msg *Message, key membership.UserKey) {
	if !lr.m.cfg.FilterLog {
		return
	}
	terms := append(make([]logfilter.Term, 0, 2), logfilter.TermOf(string(key)))
	if msg.Kind == TransferMessage {
		if actor := logfilter.ActorIn(msg.Payload); actor != nil {
			terms = append(terms, logfilter.TermOf(string(actor)))
		}
	}
	lr.addTerms(msg, terms...)
}

// index notes a message unless its handler has. It reads the key as an erasure's search does, so an invalid or
// skipped message needs no care of its own.
func (lr *logReader) index(msg *Message) {
	if !lr.m.cfg.FilterLog || lr.terms.Last() == msg.Seq {
		return
	}
	switch msg.Kind {
	case TickMessage, RulesMessage:
		lr.addTerms(msg)
	case TransferMessage:
		lr.indexUnder(msg, GivenTo(msg.Payload))
	default:
		if key, err := rules.KeyOf(msg.Payload, msg.Encoding); err == nil {
			lr.indexUnder(msg, key)
		} else {
			lr.addTerms(msg, logfilter.Unreadable)
		}
	}
}

func (lr *logReader) addTerms(msg *Message, terms ...logfilter.Term) {
	if r := lr.terms.Add(msg.Seq, msg.Time, terms...); r != nil {
		lr.m.emit(StoreFilter{Range: r})
	}
}

// restartIndex drops the unfinished range, whose messages the log may have lost.
func (lr *logReader) restartIndex() { lr.terms = logfilter.Collector{} }
