package lists

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/known"
	"github.com/usher-audiences/usher/internal/bulk/suppress"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/wire/address"
)

// An upload by address lists two things. The users who have an address now become members. The address itself is
// marked in its record, where a channel that excludes the list finds it for any id. See [control.AddressUploads].

// readAddresses parses an upload of addresses, and finds their users.
func readAddresses(ctx context.Context, svc *control.Service, r *Request) (*file, error) {
	f := newFile()
	f.byAddress = true
	rows, texts, err := f.readAddressRows(ctx, r)
	if err != nil {
		return nil, control.Refusef(control.CodeInvalid, "%s", err)
	}
	region, err := suppress.Region(ctx, svc)
	if err != nil {
		return nil, err
	}
	results, err := f.findUsers(ctx, svc, texts)
	if err != nil {
		return nil, err
	}
	m := matcher{file: f, region: region, canonical: map[string]bool{}, warned: map[string]bool{}}
	for _, row := range rows {
		if row.Bad != nil {
			f.reject(row)
			continue
		}
		if err := m.match(row, &results[0]); err != nil {
			return nil, control.Refusef(control.CodeInvalid, "%s", err)
		}
		results = results[1:]
	}
	m.finish()
	return f, nil
}

// readAddressRows returns all rows, and the texts of those that are not bad.
func (f *file) readAddressRows(ctx context.Context, r *Request) (rows []source.ID, texts []string, err error) {
	list := source.IDList{Data: []byte(r.Text), Column: r.Column, Warn: f.warn}
	err = suppress.ReadRows(ctx, list, func(row source.ID) error {
		rows = append(rows, row)
		if row.Bad == nil {
			texts = append(texts, row.Text)
		}
		if len(texts) > IDsMax {
			return errors.New("a list holds at most 100,000 addresses: sync a trait for a larger one")
		}
		return nil
	})
	return rows, texts, err
}

// findUsers returns a result for each address. Without an index they are empty, and the upload lists only addresses.
func (f *file) findUsers(ctx context.Context, svc *control.Service, texts []string) ([]node.AddressResult, error) {
	index, err := svc.AddressIndex(ctx)
	if err != nil {
		return nil, err
	}
	f.unindexed = len(index.Traits) == 0
	if f.unindexed {
		return make([]node.AddressResult, len(texts)), nil
	}
	return known.ByAddress(ctx, svc.Conn().NATS(), texts, true)
}

// matcher adds the rows of an upload by address to its file.
type matcher struct {
	*file
	region    string
	canonical map[string]bool
	warned    map[string]bool
	// shared, crowded and national count the rows with several users, with too many, and without a record.
	shared, crowded, national int
}

func (m *matcher) match(row source.ID, found *node.AddressResult) error {
	keys := owners(row.Text, found)
	canonical, err := suppress.Canonical(row.Text, m.region)
	switch {
	case err != nil && len(keys) == 0:
		row.Bad = err
		m.reject(row)
		return nil
	case err != nil:
		m.national++
	default:
		m.canonical[canonical] = true
		if problem := suppress.SpellingWarning(row.Text, m.region); problem != "" && !m.warned[problem] {
			m.warned[problem] = true
			m.warn(fmt.Sprintf("in row %d and any like it, %s", row.Row, problem))
		}
	}
	switch {
	case found.More:
		m.crowded++
	case len(keys) == 0:
		m.Unmatched++
	case len(keys) > 1:
		m.shared++
	}
	for _, key := range keys {
		if err := m.add(row, key); err != nil {
			return err
		}
	}
	return nil
}

// owners returns the users to whom a server gave an address, and those whose ID it is. It returns none if a search
// cannot list them all.
func owners(text string, found *node.AddressResult) (keys []usher.UserKey) {
	if found.More {
		return nil
	}
	normal := address.Of(text)
	for _, user := range found.Users {
		if user.Trusted || (address.IsEmail(normal) && address.Of(string(user.Key)) == normal) {
			keys = append(keys, user.Key)
		}
	}
	return keys
}

func (m *matcher) finish() {
	m.addresses = slices.Sorted(maps.Keys(m.canonical))
	m.Addresses = len(m.addresses)
	m.IDs = len(m.ids)
	m.Checked = len(m.ids)
	m.Known = len(m.ids)
	const stillExcluded = "A channel that excludes the list skips them under any ID"
	switch {
	case m.unindexed:
		m.warn("no trait is indexed, so no user becomes a member (see `usher find --index`), and only the addresses are listed. " + stillExcluded)
	case m.Unmatched > 0:
		m.warn(fmt.Sprintf("addresses that match no user: %d. %s, but a user who gets one later becomes a member only at the next upload", m.Unmatched, stillExcluded))
	}
	if m.shared > 0 {
		m.warn(fmt.Sprintf("addresses that several users have: %d. All of those users are listed", m.shared))
	}
	if m.crowded > 0 {
		m.warn(fmt.Sprintf("addresses that more than %d users have, who do not become members: %d. %s", node.MatchesMax, m.crowded, stillExcluded))
	}
	if m.national > 0 {
		m.warn(fmt.Sprintf("incomplete phone numbers: %d. Their users are listed, but no other ID with the number is: add the country code, or set `usher find --region`", m.national))
	}
}

// planAddresses says what becomes of the addresses of earlier uploads.
func (u *upload) planAddresses(ctx context.Context, f *file) (err error) {
	if f.unindexed && f.Removed > 0 {
		return control.Refusef(control.CodeInvalid,
			"no trait is indexed, so the upload would remove all %d members: name the traits that hold addresses with `usher find --index email,phone`", f.Removed)
	}
	if u.earlier, err = u.svc.AddressUploads(ctx, u.key); err != nil {
		return err
	}
	switch hasAddresses := f.Replaces && u.earlier.Includes(u.earlier.Last); {
	case !hasAddresses, u.addsOnly && f.mistyped: // planInPlace has warned of the latter
	case !f.byAddress:
		f.warn("the addresses of an earlier upload stay on the list: only an upload by address replaces them")
	case u.addsOnly:
		f.warn("the addresses of earlier uploads stay on the list: only an administrator's upload replaces them")
	default:
		f.warn("this replaces the addresses of earlier uploads: those that the file lacks leave the list")
	}
	return nil
}

// dropDeletedAddresses keeps a new list from inheriting the addresses of a deleted one with its key.
func (u *upload) dropDeletedAddresses(ctx context.Context, f *file) error {
	if f.Replaces || u.earlier.Last == 0 {
		return nil
	}
	return u.svc.DropAddressUploads(ctx, u.key, u.earlier.Last+1)
}

// storeAddresses adds a file's addresses, and only then removes the others. So an address of both uploads is never off
// the list.
func (u *upload) storeAddresses(ctx context.Context, f *file) error {
	if !f.byAddress {
		return nil
	}
	number, err := u.svc.BeginAddressUpload(ctx, u.key)
	if err != nil {
		return err
	}
	change := &address.Change{Lists: map[usher.AudienceKey]int64{u.key: number}}
	if err := suppress.Change(ctx, u.svc.Conn().NATS(), f.addresses, change, nil); err != nil || u.addsOnly {
		return err
	}
	return u.svc.DropAddressUploads(ctx, u.key, number)
}
