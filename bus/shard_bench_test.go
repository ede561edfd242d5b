package bus

import (
	"flag"
	"testing"
)

var migratedUsers = flag.Int("migrated-users", 2000, "snapshots in BenchmarkShardMigration")

// BenchmarkShardMigration migrates snapshots of 0.5 KB on an embedded server. The time excludes
// the wait for the disk, which adds up to two seconds.
func BenchmarkShardMigration(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		s := newOldSite(b, 16, *migratedUsers)
		b.StartTimer()
		check(b, s.migrate(nil))
		b.StopTimer()
		if count, _, err := s.conn.CountSnapshots(b.Context()); err != nil || count < uint64(len(s.users)) {
			b.Fatalf("%d snapshots, %v; want %d", count, err, len(s.users))
		}
		b.StartTimer()
	}
	b.ReportMetric(float64(b.N**migratedUsers)/b.Elapsed().Seconds(), "snapshots/s")
}
