package keyindex

// HashSet is a set of 32-bit hashes that takes 5 to 7.5 bytes for each. It does not
// distinguish the hashes 0 and 1.
type HashSet struct {
	slots []uint32 // open addressing with linear probing; 0 is free
	len   int
}

// Len returns the number of hashes.
func (s *HashSet) Len() int { return s.len }

// Contains reports whether hash was added.
func (s *HashSet) Contains(hash uint32) bool { return s.len > 0 && *s.slot(max(hash, 1)) != 0 }

// Add adds hash.
func (s *HashSet) Add(hash uint32) {
	if 5*s.len >= 4*len(s.slots) {
		s.grow()
	}
	hash = max(hash, 1)
	if slot := s.slot(hash); *slot == 0 {
		*slot = hash
		s.len++
	}
}

// slot returns the slot that holds hash, or the free one where it belongs.
func (s *HashSet) slot(hash uint32) *uint32 {
	// The multiplication mixes the bits: the keys of one partition share their lowest ones.
	i := uint64(hash*0x9e3779b1) * uint64(len(s.slots)) >> 32
	for s.slots[i] != 0 && s.slots[i] != hash {
		i++
		if i == uint64(len(s.slots)) {
			i = 0
		}
	}
	return &s.slots[i]
}

func (s *HashSet) grow() {
	old := s.slots
	s.slots = make([]uint32, max(16, len(old)*3/2))
	for _, hash := range old {
		if hash != 0 {
			*s.slot(hash) = hash
		}
	}
}
