package control

import (
	"context"
	"errors"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/membership"
)

const addressUploadRecords = "list-addresses"

// AddressUploads numbers a list's uploads by address, from 1. An address's record has the number of the latest upload
// that named it. Records cannot be enumerated, so an upload removes the other addresses by raising First. That changes
// no definition, and so waits for no edit.
type AddressUploads struct {
	// First and Last bound the uploads whose addresses are on the list.
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// Includes reports whether the addresses of an upload are on the list.
func (u AddressUploads) Includes(upload int64) bool { return upload > 0 && upload >= u.First }

// AddressUploads returns the uploads of a list, which are zero if it has had none.
func (s *Service) AddressUploads(ctx context.Context, list membership.AudienceKey) (u AddressUploads, err error) {
	_, err = s.conn.Records(addressUploadRecords).GetJSON(ctx, string(list), &u)
	return u, err
}

// BeginAddressUpload returns the number of a further upload.
func (s *Service) BeginAddressUpload(ctx context.Context, list membership.AudienceKey) (int64, error) {
	u, err := s.editAddressUploads(ctx, list, func(u *AddressUploads) { u.Last++ })
	return u.Last, err
}

// DropAddressUploads removes from a list the addresses that only uploads before first have named.
func (s *Service) DropAddressUploads(ctx context.Context, list membership.AudienceKey, first int64) error {
	_, err := s.editAddressUploads(ctx, list, func(u *AddressUploads) { u.First = max(u.First, first) })
	return err
}

func (s *Service) editAddressUploads(ctx context.Context, list membership.AudienceKey, edit func(*AddressUploads)) (AddressUploads, error) {
	records := s.conn.Records(addressUploadRecords)
	for {
		var u AddressUploads
		stored, err := records.GetJSON(ctx, string(list), &u)
		if err != nil {
			return u, err
		}
		edit(&u)
		if _, err = records.SwapJSON(ctx, string(list), u, stored.Revision); !errors.Is(err, bus.ErrRecordChanged) {
			return u, err
		}
	}
}
