package destination

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/usher-audiences/usher"
)

// A mirror is keyed by address if its receiver does not get the user's ID. An exit must then
// name the address that its entry sent, whatever the user's address is by now. The entry is
// the exit's predecessor in the stream, so the mirror stores nothing of its own.

// keyed is a sender that knows how its receiver finds a person.
type keyed interface {
	KeyFields() []string
	FindsByID() bool
}

// carried is the data of a transition, as stored.
type carried map[string]json.RawMessage

func (r *record) carried() carried {
	var t struct {
		Data carried `json:"data"`
	}
	_ = json.Unmarshal(r.data, &t) // an unreadable transition fails when it is encoded
	return t.Data
}

// sameAddress reports whether two transitions name the same person to the receiver.
func (f *filter) sameAddress(a, b *record) bool {
	x, y := a.carried(), b.carried()
	return !slices.ContainsFunc(f.keyFields, func(name string) bool {
		first, _ := json.Marshal(x[name]) // which escapes both alike
		second, _ := json.Marshal(y[name])
		return !bytes.Equal(first, second)
	})
}

func (f *filter) isKeyedExit(d *delivery) bool { return len(f.keyFields) > 0 && d.Type == usher.Exited }

// keyedExit decides on an exit of a mirror that is keyed by address. A later transition or
// an identity merge replaces the exit only if it keeps the same address subscribed.
func (f *filter) keyedExit(ctx context.Context, d *delivery, last *record) (verdict, error) {
	exit, err := f.withEntryAddress(ctx, d.record)
	switch {
	case err != nil:
		return verdict{}, err
	case d.onlyCurrent && last.Type == usher.Entered && f.sameAddress(exit, last):
		return verdict{skip: SkipSuperseded}, nil
	case !d.isMerge(usher.Exited):
		return verdict{send: exit}, nil
	}
	v, err := f.mergeExit(ctx, d)
	if err != nil || v.wait > 0 {
		return v, err
	}
	if v.skip == SkipMerged {
		user, err := f.otherSide(ctx, d.record)
		if err != nil || user == nil || user.Type != usher.Entered || f.sameAddress(exit, user) {
			return v, err
		}
	}
	return verdict{send: exit}, nil
}

// sameFileMax is the distance from an exit beyond which its entry is probably in another of the server's files.
const sameFileMax = 4096

// withEntryAddress returns an exit with the address fields that its entry has.
func (f *filter) withEntryAddress(ctx context.Context, exit *record) (*record, error) {
	if exit.predecessor == 0 {
		return exit, nil
	}
	if exit.seq-exit.predecessor > sameFileMax {
		f.readingOld.Lock()
		defer f.readingOld.Unlock()
	}
	entry, err := f.read(ctx, query{Seq: exit.predecessor})
	if err != nil || entry == nil || entry.subject != exit.subject {
		return exit, err
	}
	data, sent := carried{}, entry.carried()
	maps.Copy(data, exit.carried())
	for _, name := range f.keyFields {
		if value, ok := sent[name]; ok {
			data[name] = value
		}
	}
	named := *exit
	named.data, named.entry = exit.withData(data), entry
	return &named, nil
}

// afterChange returns the entry that follows an exit with the cause "changed". A trigger
// that is still pending goes to the new address.
func (f *filter) afterChange(ctx context.Context, d *delivery, exit *record) (verdict, error) {
	entry, err := f.successor(ctx, exit)
	if err != nil || entry == nil {
		return await(d, mergeWindow, verdict{skip: SkipLeft}), err
	}
	return verdict{send: entry}, nil
}
