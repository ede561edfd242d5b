package actors

import (
	"context"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// addressIndex holds hashes of the addresses of one partition's users. It exists only in its owner's memory,
// and the machine does not know of it. Steps keep it current, and one snapshot scan adds the users who are
// not in memory. An entry only makes a user a candidate: their state decides, and corrects the entry.
//
// It is ordered by key, so that a change or an erasure needs no old address. A search reads all of it.
type addressIndex struct {
	traits *[]string   // the node's list when the index was created
	closed atomic.Bool // a pending scan skips its work

	mu       sync.Mutex
	hashes   []keyindex.Map // an addressEntry by key: for each trait, for the IDs that are addresses, and for each trait of entities
	building bool
	newer    keyindex.Map // while building: the keys for which the scan may be out of date
}

// addressEntry has the hash of the address that a server set in its upper half. Its lower half has that of
// the current address, if that is another. A half is 0 without an address.
type addressEntry = int64

// unreadEntry marks a user who is a candidate for every address: the scan could not read their snapshot, or one entry
// cannot hold their addresses.
const unreadEntry addressEntry = -1

func newAddressIndex(traits *[]string) *addressIndex {
	return &addressIndex{traits: traits, hashes: make([]keyindex.Map, 2*len(*traits)+1), building: true}
}

// ofEntities reports whether the i-th of an index's n maps is one of entities.
func ofEntities(i, n int) bool { return i > n/2 }

func addressHash(normal string) uint32 {
	if normal == "" {
		return 0
	}
	base, _ := address.CutExtension(normal)
	return max(crc32.ChecksumIEEE([]byte(base)), 1)
}

// addressInID returns the e-mail address that a key is, or "". An ID of digits is rarely a phone number.
func addressInID(key membership.UserKey) string {
	if !strings.Contains(string(key), "@") {
		return ""
	}
	return address.Of(string(key))
}

// idAddress is [addressInID] for a user who exists. A query also creates an actor for one who does not.
func (a *userActor) idAddress() string {
	if a.state.LastRenewal() == 0 {
		return ""
	}
	return addressInID(a.state.Key())
}

// addressesAt returns the address that a server set in a trait, and the distinct others: the current one, and those
// that are set aside.
func addressesAt(path string, traits rules.Traits, aside []rules.Traits) (trusted string, untrusted []string) {
	current, fromServer := traits.Lookup(path)
	trusted = address.Of(fromServer)
	add := func(value any) {
		if other := address.Of(value); other != "" && other != trusted && !slices.Contains(untrusted, other) {
			untrusted = append(untrusted, other)
		}
	}
	add(current)
	for _, guest := range aside {
		add(guest.Trusted(path))
	}
	return trusted, untrusted
}

// update replaces a user's entries; without an address in the ID or traits, it removes them. It does nothing on a nil index.
func (x *addressIndex) update(key membership.UserKey, inID string, traits session.HeldTraits) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.building {
		x.newer.Set(string(key), 0)
	}
	x.set(key, inID, traits)
}

// remove removes a key's entries. It does nothing on a nil index.
func (x *addressIndex) remove(key membership.UserKey) { x.update(key, "", session.HeldTraits{}) }

func (x *addressIndex) set(key membership.UserKey, inID string, traits session.HeldTraits) {
	if ids := &x.hashes[len(*x.traits)]; inID == "" {
		ids.Delete(string(key))
	} else {
		ids.Set(string(key), int64(addressHash(inID)))
	}
	for i, path := range *x.traits {
		trusted, untrusted := addressesAt(path, traits.User, traits.Aside)
		setAddresses(&x.hashes[i], key, trusted, untrusted)
		trusted, untrusted = addressesAt(path, traits.Contact, nil)
		setAddresses(&x.hashes[len(*x.traits)+1+i], key, trusted, untrusted)
	}
}

func setAddresses(hashes *keyindex.Map, key membership.UserKey, trusted string, untrusted []string) {
	switch upper := int64(addressHash(trusted)) << 32; {
	case len(untrusted) > 1:
		hashes.Set(string(key), unreadEntry)
	case len(untrusted) == 1:
		hashes.Set(string(key), upper|int64(addressHash(untrusted[0])))
	case trusted != "":
		hashes.Set(string(key), upper)
	default:
		hashes.Delete(string(key))
	}
}

// addStored adds a scanned user, unless newer data is known.
func (x *addressIndex) addStored(h *partition.SnapshotHead) {
	var traits session.HeldTraits
	state, err := partition.DecodeSnapshotState(h.Record)
	if err == nil {
		traits, err = session.DecodeHeldTraits(state)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch _, newer := x.newer.Get(string(h.Key)); {
	case newer:
	case err != nil:
		x.hashes[0].Set(string(h.Key), unreadEntry)
	default:
		x.set(h.Key, addressInID(h.Key), traits)
	}
}

func (x *addressIndex) finish() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.building, x.newer = false, keyindex.Map{}
}

// snapshot returns the entries for a search on another goroutine, or nil while the index is being built.
func (x *addressIndex) snapshot() (hashes []*keyindex.Map) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := 0; i < len(x.hashes) && !x.building; i++ {
		hashes = append(hashes, x.hashes[i].Snapshot())
	}
	return hashes
}

func (a *userActor) indexAddresses() {
	if x := a.shared.addresses; x != nil {
		x.update(a.state.Key(), a.idAddress(), a.state.HeldTraits(0))
	}
}

// maySetTraits reports whether an input can give a user a trait.
func maySetTraits(in *rules.Input) bool {
	eventHasTraits := in.Event != nil && len(in.Event.Traits) > 0
	return in.Kind == rules.TraitsInput || in.Kind == rules.TransferInput || eventHasTraits
}

// indexActivated indexes a user who is loaded during the scan. A scan can miss a snapshot that is saved again
// meanwhile.
func (a *userActor) indexActivated() {
	if x := a.shared.addresses; x != nil {
		x.mu.Lock()
		building := x.building
		x.mu.Unlock()
		if building {
			a.indexAddresses()
		}
	}
}

// followAddressTraits replaces the index if the node's list of traits has changed. It waits for the end of the
// takeover, which another scan would slow down.
func (a *partitionActor) followAddressTraits(ctx actor.Context) {
	traits := a.node.addressTraits.Load()
	if x := a.shared.addresses; x != nil && x.traits != traits {
		x.closed.Store(true)
		a.shared.addresses = nil
	}
	if traits == nil || a.shared.addresses != nil || a.stopped || !a.machine.Status().Counted {
		return
	}
	x := newAddressIndex(traits)
	a.shared.addresses = x
	for key := range a.users { // their snapshots may be behind
		a.sendInPlace(ctx, key, indexUser{})
	}
	// The scans run one after another. The bus runs only a few at once, and a takeover must not wait for those of
	// every address index.
	running, done := context.WithCancel(context.Background())
	if previous := a.node.lastAddressScan.Swap(&running); previous != nil {
		context.AfterFunc(*previous, func() { a.node.scanAddresses(a.number, x, done) })
	} else {
		a.node.scanAddresses(a.number, x, done)
	}
}

// addressScanSlice is the CPU time after which the scan for an address index pauses.
const addressScanSlice = 5 * time.Millisecond

// scanAddresses fills an index from a partition's snapshots, on the bus's goroutine.
func (n *Node) scanAddresses(number int, x *addressIndex, done func()) {
	if x.closed.Load() {
		done()
		return
	}
	var spent time.Duration
	n.config.Bus.ScanSnapshots(number, partition.ScanSnapshots{Records: true}, func(in partition.SnapshotsScanned) {
		began := time.Now()
		for i := 0; i < len(in.Heads) && !x.closed.Load(); i++ {
			x.addStored(&in.Heads[i])
		}
		spent += time.Since(began)
		switch {
		case in.Done:
			x.finish()
			done()
		case spent >= addressScanSlice:
			resume := make(chan struct{})
			n.pacer.after(spent, func() { close(resume) })
			<-resume
			spent = 0
		}
	})
}
