package keyindex

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

var keysFlag = flag.Int("keys", 10_000, "keys in each index of BenchmarkIndexes")

func liveHeap() float64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// BenchmarkIndexes reports the heap per user of the structures behind a partition's member
// index (for one audience), timer index and key index. Use -benchtime 1x -keys 250000.
func BenchmarkIndexes(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 1))
	uuids, emails := make([]string, *keysFlag), make([]string, *keysFlag)
	for i := range uuids {
		uuids[i], emails[i] = randomUUID(r), fmt.Sprintf("%012x@example.com", r.Int64N(1<<48))
	}
	type index interface{ Len() int }
	type valued interface {
		index
		Set(key string, value int64)
	}
	fill := func(x valued, keys []string) index {
		for _, key := range keys {
			x.Set(key, r.Int64())
		}
		return x
	}
	run := func(name string, build func() index) {
		b.Run(name, func(b *testing.B) {
			before := liveHeap()
			var x index
			for b.Loop() {
				x = build()
			}
			b.ReportMetric((liveHeap()-before)/float64(*keysFlag), "B/user")
			if x.Len() < *keysFlag*99/100 { // hashes may collide
				b.Fatalf("got %d of %d keys", x.Len(), *keysFlag)
			}
		})
	}
	run("member/uuid", func() index { return fill(new(Map), uuids) })
	run("member/24-bytes", func() index { return fill(new(Map), emails) })
	run("timer/uuid", func() index { return fill(new(Queue), uuids) })
	run("timer/24-bytes", func() index { return fill(new(Queue), emails) })
	run("key", func() index {
		s := new(HashSet)
		for range *keysFlag {
			s.Add(r.Uint32())
		}
		return s
	})
	runtime.KeepAlive([][]string{uuids, emails})
}
