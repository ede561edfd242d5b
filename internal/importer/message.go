package importer

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// parts is how many steps sending has: the buckets of users, then those of anonymous ids.
const parts = 2 * buckets

// message is one log message of an import.
type message struct {
	key     membership.UserKey
	payload []byte
	events  int // including the duplicates that it leaves out
}

// cutoffs returns the encoded cutoffs of the conditions that the source fills.
func (b *Batch) cutoffs() ([]byte, error) {
	cutoffs := []rules.ImportCutoff{}
	for _, t := range b.filled() {
		i := slices.IndexFunc(cutoffs, func(c rules.ImportCutoff) bool { return c.Before == t.before })
		if i < 0 {
			i, cutoffs = len(cutoffs), append(cutoffs, rules.ImportCutoff{Before: t.before})
		}
		cutoffs[i].Conditions = append(cutoffs[i].Conditions, t.ID)
	}
	data, err := json.Marshal(cutoffs)
	if len(data) > cutoffsMax {
		return nil, fmt.Errorf("%d conditions count these events, which is too many for one import: select some audiences with --for", b.Conditions())
	}
	return data, err
}

// resolve gives each anonymous event to the user of the source's first sign-in at or after it.
func (b *Batch) resolve() error {
	if b.resolved {
		return nil
	}
	b.resolved = true
	for bucket := range buckets {
		err := b.anonymous.each(bucket, func(records []record) error {
			signIns := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.user == "" })
			for _, r := range records {
				if r.user != "" {
					continue
				}
				for len(signIns) > 0 && signIns[0].at < r.at {
					signIns = signIns[1:]
				}
				to := &b.unlinked
				if len(signIns) > 0 {
					r.key, to = signIns[0].user, &b.users
				}
				if err := to.add(&r); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// messages calls send with the messages of one part, each key's oldest first.
func (b *Batch) messages(part int, cutoffs []byte, send func(message) error) error {
	if err := b.resolve(); err != nil {
		return err
	}
	from, idField := &b.users, "userId"
	if part >= buckets {
		from, idField = &b.unlinked, "anonymousId"
	}
	return from.each(part%buckets, func(records []record) error {
		key := records[0].key
		id, err := json.Marshal(key)
		if err != nil {
			return err
		}
		duplicates := len(records)
		records = deduplicate(records)
		duplicates -= len(records)
		for ordinal := 0; len(records) > 0; duplicates = 0 {
			// The oldest event dates the message, so that an erasure drops it.
			payload := fmt.Appendf(nil, `{"type":%q,%q:%s,"timestamp":%q,"import":{"cutoffs":%s,"ordinal":%d,"events":[`,
				rules.ImportType, idField, id, membership.FormatTime(records[0].at), cutoffs, ordinal)
			n := 0
			for ; n < len(records) && (n == 0 || len(payload)+len(records[n].body)+len(`,],"more":false}}`) <= rules.EventMax); n++ {
				payload = append(append(payload, records[n].body...), ',')
				if ordinal++; n+1 == len(records) || !tied(&records[n], &records[n+1]) {
					ordinal = 0
				}
			}
			records = records[n:]
			payload = fmt.Appendf(payload[:len(payload)-1], `],"more":%t}}`, len(records) > 0)
			if err := send(message{membership.UserKey(key), payload, n + duplicates}); err != nil {
				return err
			}
		}
		return nil
	})
}

func tied(a, b *record) bool { return a.at == b.at && a.call == b.call && a.name == b.name }

// deduplicate keeps the first event of each name and messageId.
func deduplicate(records []record) []record {
	seen := make(map[[2]string]bool)
	return slices.DeleteFunc(records, func(r record) bool {
		id := [2]string{r.name, r.messageID}
		again := seen[id]
		seen[id] = r.messageID != ""
		return again
	})
}
