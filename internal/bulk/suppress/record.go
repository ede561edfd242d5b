package suppress

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

// Record is what channels know of an address, whichever ids have it.
type Record struct {
	BlockedAt time.Time                `json:"blockedAt,omitzero" required:"false" doc:"No channel has sent to it since."`
	OptOuts   map[string]time.Time     `json:"optOuts,omitempty" doc:"The latest opt-out of each consent. An ID with a later grant still gets messages."`
	Lists     []membership.AudienceKey `json:"lists,omitempty" doc:"The uploaded lists that have it."`
	Messages  map[string]int           `json:"messages,omitempty" doc:"By channel, the messages that count towards its limit."`
}

// Records returns the record of each text. It is empty for one that is no complete address.
func Records(ctx context.Context, svc *control.Service, texts []string) ([]Record, error) {
	region, err := Region(ctx, svc)
	if err != nil {
		return nil, err
	}
	var addresses []string
	var places []int // of those among the texts
	for i, text := range texts {
		if canonical := address.Reported(text, region); canonical != "" {
			addresses = append(addresses, canonical)
			places = append(places, i)
		}
	}
	var stored []address.Status
	for batch := range slices.Chunk(addresses, address.BatchMax) {
		response, err := node.Ask[address.ReadResponse](ctx, svc.Conn().NATS(), address.SubjectRead, address.ReadRequest{Addresses: batch}, queryTimeout)
		if err != nil {
			return nil, err
		}
		stored = append(stored, response.Records...)
	}
	lists, err := listsOf(ctx, svc, stored)
	if err != nil {
		return nil, err
	}
	records := make([]Record, len(texts))
	for i := range stored {
		records[places[i]] = describe(&stored[i], lists)
	}
	return records, nil
}

// listsOf returns the uploads of the existing lists that some records name.
func listsOf(ctx context.Context, svc *control.Service, stored []address.Status) (map[membership.AudienceKey]control.AddressUploads, error) {
	_, all, err := svc.Conn().Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	lists := map[membership.AudienceKey]control.AddressUploads{}
	for _, d := range all {
		if !slices.ContainsFunc(stored, func(s address.Status) bool { return s.Lists[d.Audience] > 0 }) {
			continue
		}
		if lists[d.Audience], err = svc.AddressUploads(ctx, d.Audience); err != nil {
			return nil, err
		}
	}
	return lists, nil
}

func describe(s *address.Status, lists map[membership.AudienceKey]control.AddressUploads) Record {
	r := Record{OptOuts: map[string]time.Time{}, Messages: s.Slots}
	if s.BlockedAt != 0 {
		r.BlockedAt = time.UnixMilli(s.BlockedAt).UTC()
	}
	for consent, at := range s.OptOuts {
		r.OptOuts[consent] = time.UnixMilli(at).UTC()
	}
	for _, key := range slices.Sorted(maps.Keys(lists)) {
		if lists[key].Includes(s.Lists[key]) {
			r.Lists = append(r.Lists, key)
		}
	}
	return r
}
