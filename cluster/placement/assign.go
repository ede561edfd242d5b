package placement

import (
	"cmp"
	"hash/fnv"
	"slices"
)

// Assign returns each partition's preferred owner, given the present owners. Both slices are indexed by
// partition, and "" means unowned. An owner that is not in members counts as none. Without members, every
// partition is unowned.
//
// Each node's share is the mean, rounded down or up. Nodes that own more than the mean get the larger shares,
// so that as few partitions as possible move. A node keeps its partitions up to its share, and the rest go to
// nodes below theirs.
//
// The partitions that a node keeps or gains are chosen by rendezvous hashing (Thaler and Ravishankar, 1998):
// pairs of node and partition are taken by descending weight, which depends only on the pair. So the result
// is stable while it is carried out one partition at a time, and nodes agree however many of those changes
// they have seen.
//
// It takes O(n log n) time and O(n) memory for n = partitions x members.
func Assign(present, members []string) []string {
	owners := make([]string, len(present))
	names := slices.Compact(slices.Sorted(slices.Values(members)))
	if len(names) == 0 {
		return owners
	}
	room := shares(present, names)
	pairs := claims(len(present), names)
	give := func(c claim) {
		if owners[c.partition] == "" && room[c.member] > 0 {
			owners[c.partition] = names[c.member]
			room[c.member]--
		}
	}
	for _, c := range pairs {
		if present[c.partition] == names[c.member] {
			give(c)
		}
	}
	for _, c := range pairs {
		give(c)
	}
	return owners
}

// shares returns each node's number of partitions. names must be sorted.
func shares(present, names []string) []int {
	least, greater := len(present)/len(names), len(present)%len(names)
	owned := make(map[string]int, len(names))
	for _, owner := range present {
		owned[owner]++
	}
	out := slices.Repeat([]int{least}, len(names))
	for _, hasMore := range []bool{true, false} {
		for i, name := range names {
			if greater > 0 && owned[name] > least == hasMore {
				out[i]++
				greater--
			}
		}
	}
	return out
}

// claim is a weighted pair of node and partition.
type claim struct {
	weight    uint64
	partition int
	member    int // index of the name
}

// claims returns all pairs by descending weight, with ties in order of partition and name.
func claims(partitions int, names []string) []claim {
	all := make([]claim, 0, partitions*len(names))
	for i, name := range names {
		hash := fnv.New64a()
		_, _ = hash.Write([]byte(name)) // cannot fail
		for p := range partitions {
			all = append(all, claim{weight: weight(hash.Sum64(), p), partition: p, member: i})
		}
	}
	slices.SortFunc(all, func(a, b claim) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.partition, b.partition), cmp.Compare(a.member, b.member))
	})
	return all
}

// weight mixes a node's hash with a partition number. It must never change, because nodes of different
// versions have to agree.
func weight(seed uint64, partition int) uint64 {
	return mix(seed ^ mix(uint64(partition)+0x9E3779B97F4A7C15))
}

// mix is the finalizer of SplitMix64 (Steele, Lea and Flood, 2014): every bit
// of x reaches every bit of the result.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xBF58476D1CE4E5B9
	x = (x ^ x>>27) * 0x94D049BB133111EB
	return x ^ x>>31
}
