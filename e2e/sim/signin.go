package sim

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/generate"
)

// People who sign in: a call names two keys, any two there are, so that both may
// lie in one partition, one be several people's, and several follow each other in
// chains and circles.

// drawMerge draws a call by which a key signs in.
func (w *world) drawMerge() generate.Message {
	users := w.traffic.Users()
	few := users[:6] // who meet again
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
		doc["origin"] = "public" // who may take visitors along, but no users
	}
	if w.stamp(doc); w.chance(25) && w.lastMergeAt != nil {
		doc["timestamp"] = w.lastMergeAt // with the call before
	}
	w.lastMergeAt = doc["timestamp"]
	return message(user, doc)
}

// stamp gives a call a timestamp, most often one of a while ago.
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

// next draws what is published next.
func (w *world) next() generate.Message {
	if w.cfg.Imports && w.chance(10) {
		return w.drawImport()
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

// duplicateTransfer repeats a transfer that was stored, as a bus does whose
// acknowledgement is lost, and an owner who steps its message again.
func (w *world) duplicateTransfer(r request) {
	if _, transfer := r.effect.(partition.AppendTransfer); !transfer || w.healing || !w.chance(25) {
		return
	}
	w.fault("transfer stored again")
	w.delayed = append(w.delayed, request{p: r.p, effect: r.effect, notYet: w.turn + w.source.IntN(4000)})
}

// transferOf reads a transfer message, nil if it is none.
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
