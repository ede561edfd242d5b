package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Users share a few addresses, and grant and withdraw one consent. An operator blocks and clears the addresses, and a
// sender reserves their slots. The auditor derives the opt-outs that steps must send, and each address's final record.

const addressSecret, consentName = "the secret of the simulation", "newsletter"

// channelsOf returns a revision's channels. Some revisions have none, and two channels may differ only by name.
func channelsOf(revision uint64) []rules.Channel {
	all := []rules.Channel{
		{Name: "email", Address: "email", Consent: consentName},
		{Name: "receipts", Address: "email"},
		{Name: "sms", Address: "phone", Consent: consentName},
		{Name: "weekly", Address: "email", Consent: consentName},
	}
	return all[:[...]int{0, 4, 1, 4, 3}[revision%5]]
}

func withChannels(set *rules.RuleSet) *rules.RuleSet {
	return set.WithChannels(channelsOf(set.Revision()), []byte(addressSecret))
}

// auditChannels gives the auditor the channels of every revision.
func auditChannels(cfg *audit.Config) {
	cfg.Channels, cfg.AddressSecret = make(map[uint64][]audit.Channel), []byte(addressSecret)
	for revision := range cfg.Revisions {
		for _, c := range channelsOf(revision) {
			cfg.Channels[revision] = append(cfg.Channels[revision], audit.Channel{Address: c.Address, Consent: c.Consent})
		}
	}
}

// withConsent returns the definitions with the declaration that the channels need.
func withConsent(defs []audience.Versioned) []audience.Versioned {
	declared, err := rules.Parse("consent.yaml", []byte("consent: "+consentName))
	if err != nil {
		panic(fmt.Sprintf("sim: %v", err))
	}
	return append(slices.Clip(defs), audience.Versioned{Definition: declared[0], Version: 1})
}

// drawProfile draws a call that sets a user's consent, and perhaps their addresses.
func (w *world) drawProfile() generate.Message {
	user := w.traffic.Users()[w.source.IntN(8)]
	doc := map[string]any{"type": "identify", "userId": user, "traits": map[string]any{consentName: w.chance(50)}}
	if w.chance(25) {
		doc["origin"] = "public"
	}
	w.stamp(doc)
	m := message(user, doc)
	m.Payload = w.source.WithAddresses(m.Payload)
	return m
}

// writeToAddress appends a message that no step sends: an operator's change, or a sender's reservation.
func (w *world) writeToAddress() {
	all := generate.Addresses()
	key := address.Secret(addressSecret).Key(all[w.source.IntN(len(all))])
	changes := []address.Change{{Block: true}, {Unblock: true}, {Clear: true}, {ClearOptOuts: []string{consentName}}}
	body := partition.EncodeRepeatable(changes[w.source.IntN(len(changes))].Transfer(key))
	if w.chance(30) {
		body = partition.EncodeReservation(key, 0, rules.Slot{Channel: "email", Message: fmt.Sprint(w.turn), Until: w.milli() + 60_000}, 2)
	}
	w.bus.Append(partitionOf(string(key)), partition.TransferMessage, membership.MessagePack, body)
}

// checkAddresses compares the records that a partition's addresses have at the end with the auditor's.
func (w *world) checkAddresses(p int, verdict *audit.Verdict) (out []audit.Difference) {
	for _, o := range w.ownersOf(p) {
		for _, key := range slices.Sorted(maps.Keys(verdict.Addresses)) {
			var got address.Record
			if s := w.addressState(o, key); s != nil {
				got = s.AddressStatus(0, "", "").Record
			}
			want := verdict.Addresses[key]
			if got.BlockedAt != want.BlockedAt || !maps.Equal(got.OptOuts, want.OptOuts) {
				out = append(out, audit.Difference{Kind: audit.Wrong, Detail: fmt.Sprintf("the record of %q: got %+v, want %+v", key, got, want)})
			}
			w.faults["opt-out in an address's record"] += len(want.OptOuts)
		}
	}
	return out
}

// addressState returns the state of an address's key, active or stored. Sweeps skip it, so its snapshot may be of
// any revision.
func (w *world) addressState(o *owner, key membership.UserKey) (s *session.Session) {
	if active := o.sessions[key]; active != nil {
		return active
	}
	w.bus.ReadSnapshot(o.p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
		if snapshot, err := partition.DecodeSnapshot(in.Data); err == nil {
			s, _ = session.DecodeUnaffected(key, snapshot.State, o.machine.Rules(), w.userConfig()) // nil is a difference
		}
	})
	return s
}
