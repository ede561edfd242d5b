package control

import (
	"context"
	"errors"
	"slices"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// AddressTraitsMax bounds the traits that are indexed, because each costs memory for every user.
	AddressTraitsMax = 4
	addressTraitMax  = 256 // bytes of a name

	settingRecords, addressSetting = "setting", "addresses"
	regionSetting                  = "phone-region"
)

// AddressIndex names the traits by which users can be found.
type AddressIndex struct {
	Traits []string `json:"traits" maxItems:"4" nullable:"false" doc:"Names or dotted paths of traits that hold an e-mail address or a phone number. None turns the index off."`
}

// AddressIndex returns the installation's setting.
func (s *Service) AddressIndex(ctx context.Context) (*AddressIndex, error) {
	index := &AddressIndex{Traits: []string{}}
	_, err := s.conn.Records(settingRecords).GetJSON(ctx, addressSetting, index)
	return index, err
}

// SetAddressIndex replaces the indexed traits. Nodes notice that within seconds, or at the next search.
func (s *Service) SetAddressIndex(ctx context.Context, actor Actor, traits []string) (*AddressIndex, error) {
	index := &AddressIndex{Traits: []string{}}
	for _, name := range traits {
		if name == "" || len(name) > addressTraitMax || name != strings.TrimSpace(name) || strings.ContainsFunc(name, unicode.IsControl) {
			return nil, Refusef(CodeInvalid, "%q is not the name of a trait", audience.ClipWord(name))
		}
		if strings.Contains(name, "@") { // it would reach the audit log
			return nil, Refusef(CodeInvalid, "name the trait that holds addresses, such as email, not an address")
		}
		if !slices.Contains(index.Traits, name) {
			index.Traits = append(index.Traits, name)
		}
	}
	if len(index.Traits) > AddressTraitsMax {
		return nil, Refusef(CodeInvalid, "at most %d traits can be indexed", AddressTraitsMax)
	}
	records, before := s.conn.Records(settingRecords), AddressIndex{}
	stored, err := records.GetJSON(ctx, addressSetting, &before)
	if err != nil || slices.Equal(before.Traits, index.Traits) {
		return index, err
	}
	entry := &Entry{Action: "addresses.edit", Detail: "traits: [" + strings.Join(index.Traits, ", ") + "]"}
	return index, s.Audited(ctx, actor, entry, func() error {
		_, err := records.SwapJSON(ctx, addressSetting, index, stored.Revision)
		if errors.Is(err, bus.ErrRecordChanged) {
			return Refusef(CodeConflict, "the indexed traits were changed meanwhile: check them, and try again")
		}
		return err
	})
}

// PhoneRegion returns the region in which a search reads phone numbers without a country code, or "".
func (s *Service) PhoneRegion(ctx context.Context) (region string, err error) {
	_, err = s.conn.Records(settingRecords).GetJSON(ctx, regionSetting, &region)
	return region, err
}

// SetPhoneRegion replaces the region, from the next search on.
func (s *Service) SetPhoneRegion(ctx context.Context, actor Actor, region string) error {
	if region != "" && !address.IsRegion(region) {
		return Refusef(CodeInvalid, "%q is not a region: give a country's ISO 3166 code, such as US or GB", audience.ClipWord(region))
	}
	records, before := s.conn.Records(settingRecords), ""
	stored, err := records.GetJSON(ctx, regionSetting, &before)
	if err != nil || before == region {
		return err
	}
	return s.Audited(ctx, actor, &Entry{Action: "addresses.edit", Detail: "region: [" + region + "]"}, func() error {
		_, err := records.SwapJSON(ctx, regionSetting, region, stored.Revision)
		return err
	})
}
