package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// `usher suppress` reads and changes what is known of an e-mail address or a phone number, such as an opt-out. The
// look-up of a campaign's recipient reads the same record, and reserves the address's slots in it. The record belongs
// to the address and not to a user, because several users can have one address.
//
// A node turns an address into its key at once. No log message, forwarded request or error has the address.

// addressRequestsMax bounds the concurrent reads or writes of one request.
const addressRequestsMax = 32

// addressRecord returns an address's record after every message in its log, or errBehind. channel and message name
// the slot of [address.Status.HasSlot].
func (s *services) addressRecord(ctx context.Context, canonical, channel, message string) (*address.Status, error) {
	secret := s.node.addressSecret
	request := &addressRecordRequest{Key: []byte(secret.Key(canonical)), Channel: channel, Message: secret.MessageID(message)}
	response, err := call[addressRecordResponse](ctx, s.routed(s.addressRecordRoute()), request)
	if err != nil {
		return nil, err
	}
	if response.Status == nil {
		return nil, errBehind
	}
	return response.Status, nil
}

// reserveAddress asks for a slot of an address within a limit. An expired slot releases that of its message.
func (s *services) reserveAddress(ctx context.Context, canonical string, slot rules.Slot, limit int) error {
	key := s.node.addressSecret.Key(canonical)
	slot.Message = s.node.addressSecret.MessageID(slot.Message)
	return s.appendTransfer(ctx, key, partition.EncodeReservation(key, 0, slot, limit))
}

// appendTransfer stores a transfer message in the log of its recipient.
func (s *services) appendTransfer(ctx context.Context, to membership.UserKey, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	js, _ := jetstream.New(s.nc) // only an option can fail
	_, err := js.Publish(ctx, subject.Log(s.partition(ownerQuery{key: to}), subject.KindTransfers), body)
	return err
}

type addressRecordRequest struct {
	Key     []byte `json:"key"` // it is not valid UTF-8
	Channel string `json:"channel,omitempty"`
	Message string `json:"message,omitempty"`
}

type addressRecordResponse struct {
	Status *address.Status `json:"status,omitempty"` // nil while the key is behind its log
}

func (s *services) addressRecordRoute() ownerRoute {
	keyOf := func(r *addressRecordRequest) membership.UserKey { return membership.UserKey(r.Key) }
	return keyRoute("address-record", keyOf, func(ctx context.Context, n *actors.Node, r *addressRecordRequest) (any, error) {
		response := new(addressRecordResponse)
		key, now := keyOf(r), s.node.conn.Now().UnixMilli()
		_, err := s.awaitLogEnd(ctx, s.partition(ownerQuery{key: key}), func(seq uint64) (_ actors.Progress, err error) {
			response.Status, err = n.AddressStatus(ctx, key, seq, now, r.Channel, r.Message)
			if response.Status == nil {
				return actors.PartitionBehind, err
			}
			return actors.CaughtUp, err
		})
		return response, err
	})
}

func (s *services) readAddressesQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: address.SubjectRead}, func(ctx context.Context, r *address.ReadRequest) (*address.ReadResponse, error) {
		if err := checkAddresses(r.Addresses); err != nil {
			return nil, err
		}
		records := make([]address.Status, len(r.Addresses))
		err := eachAddress(ctx, r.Addresses, func(ctx context.Context, i int) error {
			status, err := s.addressRecord(ctx, r.Addresses[i], "", "")
			if err == nil {
				maps.DeleteFunc(status.Slots, func(name string, _ int) bool { return strings.HasPrefix(name, internalSlotPrefix) })
				records[i] = *status
			}
			return err
		})
		if errors.Is(err, errBehind) {
			return nil, unavailableError("a partition has not caught up with its log: retry")
		}
		return &address.ReadResponse{Records: records}, err
	})
}

func (s *services) changeAddressesQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: address.SubjectChange}, func(ctx context.Context, r *address.ChangeRequest) (*struct{}, error) {
		if err := checkAddresses(r.Addresses); err != nil {
			return nil, err
		}
		now := s.node.conn.Now().UnixMilli()
		err := eachAddress(ctx, r.Addresses, func(ctx context.Context, i int) error {
			key := s.node.addressSecret.Key(r.Addresses[i])
			return s.appendTransfer(ctx, key, partition.EncodeRepeatable(r.ChangeAt(r.Addresses[i], now).Transfer(key)))
		})
		if err != nil {
			return nil, unavailableError(fmt.Sprintf("a log did not store the change (%v): retry", err))
		}
		s.allCaughtUp(ctx, s.transferProgressRoute()) // paces a bulk writer, so that live events queue behind one batch at most
		return &struct{}{}, nil
	})
}

// eachAddress calls do concurrently for the index of each address. It stops at the first error, and returns that.
func eachAddress(ctx context.Context, addresses []string, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(addressRequestsMax)
	for i := range addresses {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return do(ctx, i)
		})
	}
	return group.Wait()
}

func checkAddresses(addresses []string) error {
	if len(addresses) > address.BatchMax {
		return fmt.Errorf("%w: %d addresses, at most %d", errRequest, len(addresses), address.BatchMax)
	}
	for i, text := range addresses {
		if text == "" || address.Canonical(text, "") != text {
			return fmt.Errorf("%w: address %d is neither a normalized e-mail address nor a number in E.164", errRequest, i+1)
		}
	}
	return nil
}
