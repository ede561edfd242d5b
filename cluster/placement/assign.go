package placement

import (
	"cmp"
	"hash/fnv"
	"slices"
)

// Assign returns each partition's preferred owner, given the present owners. Both slices are indexed by
// partition, and "" means unowned. members has the names of the live nodes, and any other owner counts as
// none. Without members, every partition is unowned.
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
	room := shares(present, names) // by node, how many more partitions it may get
	pairs := rankedPairs(len(present), names)
	assignIfFree := func(p pair) {
		if owners[p.partition] == "" && room[p.node] > 0 {
			owners[p.partition] = names[p.node]
			room[p.node]--
		}
	}

	// Each node keeps what it owns, up to its share.
	for _, p := range pairs {
		if present[p.partition] == names[p.node] {
			assignIfFree(p)
		}
	}
	// The other partitions go to the nodes that still have room.
	for _, p := range pairs {
		assignIfFree(p)
	}
	return owners
}

// shares returns each node's number of partitions. names must be sorted.
func shares(present, names []string) []int {
	least := len(present) / len(names)
	spare := len(present) % len(names) // this many nodes get one more
	owned := make(map[string]int, len(names))
	for _, owner := range present {
		owned[owner]++
	}

	out := slices.Repeat([]int{least}, len(names))
	// The larger shares go first to the nodes that already own more, and then to the others.
	for i, name := range names {
		if spare > 0 && owned[name] > least {
			out[i]++
			spare--
		}
	}
	for i, name := range names {
		if spare > 0 && owned[name] <= least {
			out[i]++
			spare--
		}
	}
	return out
}

// pair is a node and a partition that it might own.
type pair struct {
	weight    uint64 // depends only on the node's name and the partition
	partition int
	node      int // index of the name
}

// rankedPairs returns all pairs by descending weight, with ties in order of partition and name.
func rankedPairs(partitions int, names []string) []pair {
	all := make([]pair, 0, partitions*len(names))
	for i, name := range names {
		hash := fnv.New64a()
		_, _ = hash.Write([]byte(name)) // cannot fail
		for p := range partitions {
			all = append(all, pair{weight: weight(hash.Sum64(), p), partition: p, node: i})
		}
	}
	slices.SortFunc(all, func(a, b pair) int {
		return cmp.Or(
			cmp.Compare(b.weight, a.weight),
			cmp.Compare(a.partition, b.partition),
			cmp.Compare(a.node, b.node),
		)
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
