package audit

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/rules/membership"
)

// The auditor derives which messages must send an opt-out to which address, and folds the logged changes into each
// address's record. It reads only plain e-mail addresses, and numbers with a plus sign.

// addressKind is the second field of a transfer that changes an address's record.
const addressKind = slotKind + 1

// Channel is a channel as a revision lists it.
type Channel struct{ Address, Consent string }

// AddressRecord is what an address's key must hold at the end of its log.
type AddressRecord struct {
	BlockedAt int64
	OptOuts   map[string]int64
}

// optOut is a consent's opt-out that one message sends to one address. Without a recipient, it says that the auditor
// is not certain what the message sends.
type optOut struct {
	partition int
	seq       uint64
	to        membership.UserKey
	consent   string
	at        int64
}

// addressChange is the body of a transfer of addressKind. Times alternate with their names.
type addressChange struct {
	Block          bool
	OptOuts, Lists []msgpack.RawMessage
	Clear, Unblock bool
	ClearOptOuts   []string
	ClearLists     []string
}

// reach is a key's state on one channel.
type reach struct {
	addresses  []string
	optedOutAt int64 // 0 without an opt-out
}

var plainAddress = regexp.MustCompile(`^([a-z0-9.]+@[a-z0-9.]+|\+[0-9]{11})$`)

func (k *keyAudit) reachOn(c Channel) (r reach) {
	r.optedOutAt, _ = k.list.optedOutAt(c.Consent, k.rules.consents)
	r.addresses = plainAddresses(k.carriedTrait(c.Address, true))
	return r
}

func plainAddresses(value any) (addresses []string) {
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	for _, item := range items {
		text, _ := item.(string)
		if text = strings.ToLower(strings.ReplaceAll(text, " ", "")); plainAddress.MatchString(text) {
			addresses = append(addresses, text)
		}
	}
	return addresses
}

// followOptOuts returns a function to call once the key has applied a step. It notes the opt-outs that must be sent.
func (f *identityGroup) followOptOuts(k *keyAudit, log int, s *step) func() {
	channels := k.cfg.Channels[k.rules.revision]
	if len(channels) == 0 {
		return func() {}
	}
	k.advanceTo(s.at)
	before := make([]reach, len(channels))
	for i, c := range channels {
		before[i] = k.reachOn(c)
	}
	return func() {
		f.optOuts = append(f.optOuts, k.unsubscribed...)
		k.unsubscribed = nil
		if k.inexact[inexactTraits] { // a merge has lost a replaced value
			f.optOuts = append(f.optOuts, optOut{partition: log, seq: s.message.Seq})
			return
		}
		for i, c := range channels {
			was, is := before[i], k.reachOn(c)
			isNew := func(address string) bool { return !slices.Contains(was.addresses, address) }
			changedHands := k.userID == "" && len(was.addresses) > 0 && slices.ContainsFunc(is.addresses, isNew)
			if is.optedOutAt == 0 || changedHands {
				continue
			}
			for _, address := range slices.Concat(was.addresses, is.addresses) {
				if was.optedOutAt == 0 || isNew(address) {
					f.optOuts = append(f.optOuts, optOut{log, s.message.Seq, addressKey(k.cfg.AddressSecret, address), c.Consent, is.optedOutAt})
				}
			}
		}
	}
}

func addressKey(secret []byte, address string) membership.UserKey {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("address " + address))
	return membership.UserKey("\xff" + base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:16]))
}

// addAddressChange applies a transfer to its address's record, unless a step has sent it and it is a duplicate.
func (tl *timeline) addAddressChange(s step, from source, to membership.UserKey) error {
	fromStep := from.position.At >= 0
	if fromStep && tl.addressSources[from] {
		return nil
	}
	tl.addressSources[from] = true
	change, err := decodeAddressChange(s.message.Payload)
	if err != nil {
		return fmt.Errorf("transfer %d: %w", s.message.Seq, err)
	}
	record := tl.verdict.Addresses[to]
	if change.Clear || record.OptOuts == nil {
		record = AddressRecord{OptOuts: map[string]int64{}}
	}
	if change.Unblock {
		record.BlockedAt = 0
	}
	if change.Block && record.BlockedAt == 0 {
		record.BlockedAt = s.at
	}
	maps.DeleteFunc(record.OptOuts, func(name string, _ int64) bool { return slices.Contains(change.ClearOptOuts, name) })
	for pair := range slices.Chunk(change.OptOuts, 2) {
		sent := optOut{partition: from.partition, seq: from.position.Seq, to: to}
		if err := cmp.Or(msgpack.Unmarshal(pair[0], &sent.consent), msgpack.Unmarshal(pair[1], &sent.at)); err != nil {
			return fmt.Errorf("transfer %d: %w", s.message.Seq, err)
		}
		record.OptOuts[sent.consent] = max(record.OptOuts[sent.consent], sent.at)
		if fromStep {
			tl.loggedOptOuts = append(tl.loggedOptOuts, sent)
		}
	}
	tl.verdict.Addresses[to] = record
	return nil
}

// decodeAddressChange unwraps a transfer message: each layer is the last field of the one around it.
func decodeAddressChange(payload []byte) (change addressChange, err error) {
	for range 2 {
		var fields []msgpack.RawMessage
		var inner []byte
		if err := msgpack.Unmarshal(payload, &fields); err != nil {
			return change, err
		}
		if err := msgpack.Unmarshal(fields[len(fields)-1], &inner); err != nil {
			return change, err
		}
		payload = inner
	}
	err = msgpack.Unmarshal(payload, &change)
	return change, err
}

// compareOptOuts lists the opt-outs that the logs lack, and those that no message should have sent.
func compareOptOuts(logs []*timeline) (differences []Difference) {
	var logged []optOut
	for _, tl := range logs {
		logged = append(logged, tl.loggedOptOuts...)
	}
	wanted := logs[0].wantedOptOuts
	report := func(kind DifferenceKind, these, others []optOut) {
		for _, o := range these {
			uncertain := slices.Contains(wanted, optOut{partition: o.partition, seq: o.seq})
			if !uncertain && !slices.Contains(others, o) {
				differences = append(differences, Difference{Kind: kind, Detail: fmt.Sprintf(
					"the opt-out of %s at %d, from message %d of partition %d to %q", o.consent, o.at, o.seq, o.partition, o.to)})
			}
		}
	}
	report(Lost, wanted, logged)
	report(Unexpected, logged, wanted)
	slices.SortFunc(differences, func(a, b Difference) int { return cmp.Compare(a.Detail, b.Detail) })
	return differences
}
