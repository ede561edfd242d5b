package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/ops/bench"
)

func TestBenchRefusesBadValues(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"--replicas", "2"}, {"--partitions", "0"}, {"--partitions", "1025"}, {"--producer", "kafka"}, {"--users", "0"},
		{"--rate", "0"}, {"--rate", "10"}, {"--rate", "9223372036854775807"}, {"--duration", "-1s"}, {"--duration", "100h"},
		{"--events", "0"}, {"--events", "10000000"}, {"--dir", filepath.Join(t.TempDir(), "missing")}, {"--dir", "bench.go"},
		{"--rows", "erase"}, {"--nodes", "2"}, {"--binary", "usher"}, {"--customers", "0"}, {"--customers", "1749"}, {"--customers", "1000000001"},
		{"--rate", "100", "--customers=6000"}, {"--rows", "erasure", "--customers=6000"}, {"--rows", "none,erase", "--customers=6000"},
		{"--rows", "rolling", "--customers=6000"}, {"--nodes", "0", "--customers=6000"}, {"--nodes", "3", "--partitions=2", "--customers=6000"},
		{"--binary", "bench.go", "--customers=6000"}, {"--duration", "0s", "--customers=6000"}, {"--replicas", "2", "--customers=6000"},
		{"--rows", "bursts,schedule", "--customers=6000"}, {"--no-key-options"}, {"--no-key-options", "--lookups"},
		{"--history", "0"}, {"--history", "100000001"}, {"--history", "3000", "--customers=6000"}, {"--rate", "100", "--history=3000"},
		{"--cache", "."}, {"--cache", "bench.go", "--history=3000"}, {"--rows", "erase", "--history=3000"}, {"--partitions", "1", "--history=3000"},
		{"--audiences", "200"}, {"--audiences", "150", "--lookups"}, {"--audiences", "0", "--lookups"}, {"--rows", "erase", "--lookups"},
		{"--users", "1501", "--partitions=1", "--lookups"}, {"--rate", "0", "--lookups"}, {"--duration", "100h", "--lookups"},
		{"--nodes", "17", "--lookups"}, {"--customers", "6000", "--lookups"}, {"--producer", "sdk", "--lookups"},
	} {
		code, out, said := usherRun(t, append([]string{"bench"}, args...)...)
		if code != exitUsage || out != "" || !strings.Contains(said, args[0]) {
			t.Errorf("%v: got exit code %d and %q, want a usage error that names the flag", args, code, said)
		}
	}
}

func TestBenchReportsAnUnsustainedRate(t *testing.T) {
	t.Parallel()
	r := &bench.Report{Settings: bench.Settings{Replicas: 3, Rate: 9000}}
	r.Usher = bench.Result{Latency: bench.Latency{AchievedRate: 4500}, CPU: bench.CPU{Servers: 90}}
	r.Baseline = bench.Result{Latency: bench.Latency{AchievedRate: 9000, Sustained: true}, CPU: bench.CPU{Servers: 60}}
	var out, said strings.Builder
	term := &terminal{out: &out, err: &said}
	warnOfBench(term, r)
	printBench(term, r)
	if !regexp.MustCompile(`(?s)NOT SUSTAINED\D+4500 +9000 +0\.50.*servers +90\.0 +60\.0 +1\.50`).MatchString(out.String()) {
		t.Errorf("got:\n%s", &out)
	}
	if strings.Count(said.String(), "warning") != 1 || !strings.Contains(said.String(), "4500") {
		t.Errorf("got %q, want one warning with the achieved rate", &said)
	}
}
