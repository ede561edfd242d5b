package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/generate"
)

// A merge call names any two keys. So both may be in one partition, one may be merged into several users, and
// merges may form chains and cycles.

// drawMerge draws a call that merges a key.
func (w *world) drawMerge() generate.Message {
	users := w.traffic.Users()
	few := users[:6] // these keys meet often
	draw := func() string {
		if w.chance(60) {
			return few[w.source.IntN(len(few))]
		}
		return users[w.source.IntN(len(users))]
	}
	w.merges++
	user, other := draw(), draw()
	if n := len(w.markers); n > 0 && w.chance(30) {
		other = string(w.markers[n-1].key)
	}
	doc := map[string]any{"type": "identify", "userId": user, "anonymousId": other, "messageId": fmt.Sprintf("in-%d", w.merges)}
	if w.chance(30) {
		doc["type"], doc["previousId"] = "alias", draw()
		if w.merges%4 >= 2 {
			doc["type"] = "identify" // which merges the id and does not rename it
		}
		if w.chance(50) {
			delete(doc, "anonymousId")
		}
	}
	if w.chance(20) {
		doc["traits"] = map[string]any{"plan": "pro", "age": w.merges}
	}
	if w.merges%4 == 0 {
		doc["origin"] = "public" // a public key may merge visitors, but not users
	}
	if w.stamp(doc); w.chance(25) && w.lastMergeAt != nil {
		doc["timestamp"] = w.lastMergeAt // the same instant as the previous call
	}
	w.lastMergeAt = doc["timestamp"]
	return message(user, doc)
}

// stamp gives a call a timestamp, most often in the past.
func (w *world) stamp(doc map[string]any) {
	at := (w.now + w.server) / millisecond
	switch w.source.IntN(6) {
	case 0:
		return
	case 1, 2, 3:
		at -= int64(w.source.IntN(30 * 60 * 1000))
	case 4:
		at -= int64(w.source.IntN(60 * 1000))
	}
	doc["timestamp"] = time.UnixMilli(at).UTC().Format(time.RFC3339Nano)
}

func message(key string, doc map[string]any) generate.Message {
	payload, err := json.Marshal(doc)
	if err != nil {
		panic(fmt.Sprintf("sim: %v", err))
	}
	return generate.Message{Key: key, Kind: subject.KindEvents, Payload: payload}
}

// next draws the next message to publish.
func (w *world) next() generate.Message {
	if w.cfg.Imports && w.chance(10) {
		return w.drawImport()
	}
	if w.cfg.Addresses && w.chance(25) {
		return w.drawProfile()
	}
	if w.entities != nil && w.declared() && w.chance(6) {
		return w.entities.Direct((w.now + w.server) / millisecond)
	}
	if w.cfg.SignIns {
		switch n := w.source.IntN(100); {
		case n < 12:
			return w.drawMerge()
		case n < 25 && len(w.markers) < markersMax:
			return w.drawMarker()
		}
	}
	return w.traffic.Next((w.now + w.server) / millisecond)
}

// declared reports whether every log has had a revision. Until then, the key of an entity would be a user's.
func (w *world) declared() bool {
	for p := range partitions {
		if !slices.ContainsFunc(w.fullLog(p), func(m partition.Message) bool { return m.Kind == partition.RulesMessage }) {
			return false
		}
	}
	return true
}

// duplicateTransfer sometimes stores a transfer again, as the bus does after a lost acknowledgement, or an
// owner that replays its message.
func (w *world) duplicateTransfer(r request) {
	if _, transfer := r.effect.(partition.AppendTransfer); !transfer || w.healing || !w.chance(25) {
		return
	}
	w.fault("transfer stored again")
	w.delayed = append(w.delayed, request{p: r.p, effect: r.effect, notYet: w.turn + w.source.IntN(4000)})
}

// transferOf decodes a transfer message, or returns nil for another kind.
func transferOf(m *partition.Message) *partition.Transfer {
	if m.Kind != partition.TransferMessage {
		return nil
	}
	t, err := partition.DecodeTransfer(m.Payload)
	if err != nil {
		panic(fmt.Sprintf("sim: %v", err))
	}
	return t
}
