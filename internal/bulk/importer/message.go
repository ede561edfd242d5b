package importer

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/fnv"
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
	events  int // the usable ones
}

// cutoffs returns the encoded cutoffs of the conditions that the source fills.
func (b *Batch) cutoffs() ([]byte, error) {
	cutoffs := []rules.ImportCutoff{}
	for _, t := range b.filled() {
		i := slices.IndexFunc(cutoffs, func(c rules.ImportCutoff) bool {
			return c.Before == t.before && c.Live == t.live && c.Events == t.selector
		})
		if i < 0 {
			i, cutoffs = len(cutoffs), append(cutoffs, rules.ImportCutoff{Before: t.before, Live: t.live, Events: t.selector})
		}
		cutoffs[i].Conditions = append(cutoffs[i].Conditions, t.ID)
	}
	data, err := json.Marshal(cutoffs)
	if len(data) > cutoffsMax {
		return nil, &Refusal{"too_many_conditions", fmt.Sprintf("%d conditions count these events, which is too many for one import", b.Conditions()), "select some audiences with --for"}
	}
	return data, err
}

// resolve gives each anonymous event to the user of the source's first sign-in at or after it.
func (b *Batch) resolve() error {
	for bucket := range buckets {
		if err := b.anonymous.each(bucket, b.resolveKey); err != nil {
			return err
		}
	}
	for bucket := range buckets {
		if err := b.returnCopies(bucket); err != nil {
			return err
		}
	}
	return nil
}

// returnCopies finds the live events of users that the source has under an anonymous id that
// was merged into them, and adds them to that id, where they are paired.
func (b *Batch) returnCopies(bucket int) error {
	merged, err := b.merged.load(bucket)
	if err != nil || len(merged) == 0 {
		return err
	}
	devices := make(map[[3]string]string, len(merged)) // by user, name and id
	for i := range merged {
		r := &merged[i]
		devices[[3]string{r.key, r.name, r.messageID}] = r.user
	}
	return b.users.each(bucket, func(records []record) error {
		for _, r := range records {
			if device, ok := devices[[3]string{r.key, r.name, r.messageID}]; ok && r.ingested != 0 {
				r.key = device
				if err := b.unlinked.add(&r); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (b *Batch) resolveKey(records []record) error {
	inSource := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.user == "" || r.ingested != 0 })
	inLog := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.user == "" || r.ingested == 0 })
	sourceTimes := map[[2]string]int64{} // by name and id, since a live copy must follow its event
	for i := range records {
		if r := &records[i]; r.ingested == 0 && r.messageID != "" {
			sourceTimes[[2]string{r.name, r.messageID}] = r.at
		}
	}
	for _, r := range records {
		if r.user != "" {
			continue
		}
		at, copied := sourceTimes[[2]string{r.name, r.messageID}]
		if !copied {
			at = r.at
		}
		user := userAt(inSource, at)
		if r.ingested != 0 {
			b.noteUnowned(&r, inLog, user != "")
		}
		if r.ingested == 0 {
			b.usages[eventName{r.call, r.name}].note(r.at, digests{Owners: hash(r.at, r.key, user)})
		}
		if user == "" {
			if err := b.unlinked.add(&r); err != nil {
				return err
			}
			if r.ingested != 0 && !copied { // the source may have this event under its user
				user = userAt(inLog, at)
			}
			if owner := userAt(inLog, at); r.ingested == 0 && r.messageID != "" && owner != "" { // the log may have this event under its user
				if err := b.merged.add(&record{key: owner, name: r.name, messageID: r.messageID, user: r.key}); err != nil {
					return err
				}
			}
		}
		r.key = user
		if user != "" {
			if err := b.users.add(&r); err != nil {
				return err
			}
		}
	}
	return nil
}

// userAt returns the user of the first sign-in at or after an instant, or "".
func userAt(signIns []record, at int64) string {
	i, _ := slices.BinarySearchFunc(signIns, at, func(r record, at int64) int { return cmp.Compare(r.at, at) })
	if i == len(signIns) {
		return ""
	}
	return signIns[i].user
}

// eachKey calls visit with the records of each key of one part.
func (b *Batch) eachKey(part int, visit func([]record) error) error {
	if part >= buckets {
		return b.unlinked.each(part-buckets, visit)
	}
	return b.users.each(part, visit)
}

// messages calls send with the messages of one part of a planned batch, each key's oldest first.
func (b *Batch) messages(part int, cutoffs []byte, send func(message) error) error {
	return b.eachKey(part, func(records []record) error { return b.messagesOf(part, records, cutoffs, send) })
}

// messagesOf calls send with the messages of one key's records.
func (b *Batch) messagesOf(part int, records []record, cutoffs []byte, send func(message) error) error {
	idField := "userId"
	if part >= buckets {
		idField = "anonymousId"
	}
	key, owner := records[0].key, ownerField(records)
	id, err := json.Marshal(key)
	if err != nil {
		return err
	}
	// An early event with a live copy is sent too, so that its key records the copy.
	events := slices.DeleteFunc(b.match(records).events, func(e event) bool { return !e.early() && !e.usable() })
	for ordinal := 0; len(events) > 0; {
		// The oldest event dates the message, so that an erasure drops it.
		m := message{key: membership.UserKey(key), payload: fmt.Appendf(nil, `{"type":%q,%q:%s,"timestamp":%q,"import":{%s"cutoffs":%s,"seconds":%t,"ordinal":%d,"events":[`,
			rules.ImportType, idField, id, membership.FormatTime(events[0].at), owner, cutoffs, b.resolution == second, ordinal)}
		events, ordinal = m.fill(events, ordinal)
		if err := send(m); err != nil {
			return err
		}
	}
	return nil
}

// fill completes a message with as many events as fit. It returns the others, and the
// ordinal of their first.
func (m *message) fill(events []event, ordinal int) ([]event, int) {
	const overhead = len(`,"99999":9999999999999,],"ingested":{},"ids":"","more":false}}`)
	var ingested, ids []byte
	hasIDs := false
	n := 0
	for ; n < len(events) && (n == 0 || len(m.payload)+len(events[n].body)+len(ingested)+base64.StdEncoding.EncodedLen(8*(n+1))+overhead <= rules.EventMax); n++ {
		e := &events[n]
		ids, hasIDs = binary.BigEndian.AppendUint64(ids, idHash(e.messageID)), hasIDs || e.messageID != ""
		m.payload = append(append(m.payload, e.body...), ',')
		if e.copied != 0 || e.distinct {
			ingested = fmt.Appendf(ingested, `"%d":%d,`, n, e.copied)
		}
		if e.usable() {
			m.events++
		}
		ordinal++
		if n+1 == len(events) || !tied(e.record, events[n+1].record) {
			ordinal = 0
		}
	}
	m.payload[len(m.payload)-1] = ']'
	if len(ingested) > 0 {
		m.payload = fmt.Appendf(m.payload, `,"ingested":{%s}`, ingested[:len(ingested)-1])
	}
	if hasIDs {
		m.payload = append(base64.StdEncoding.AppendEncode(append(m.payload, `,"ids":"`...), ids), '"')
	}
	m.payload = fmt.Appendf(m.payload, `,"more":%t}}`, n < len(events))
	return events[n:], ordinal
}

// idHash returns a messageId's entry in [rules.Import.IDs].
func idHash(id string) uint64 {
	if id == "" {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(id)) // does not fail
	return h.Sum64()
}

func tied(a, b *record) bool { return a.at == b.at && a.call == b.call && a.name == b.name }
