//go:build soak

package soak

import (
	"bytes"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// archive keeps the logs and transitions beyond their retention. It omits leavers, because the auditor knows no erasure.
type archive struct {
	copied      map[string]uint64 // the last sequence, by stream
	logs        [partitions][]audit.Message
	transitions [partitions][]membership.Published
}

func (s *soak) copyNew(stream string, each func(bus.Stored) error) {
	state, err := s.conn.StreamState(s.t.Context(), stream)
	testutil.Must(s.t, err)
	testutil.Must(s.t, s.conn.CopyAfter(s.t.Context(), stream, s.archive.copied[stream], state.Last, each))
	s.archive.copied[stream] = state.Last
}

func (s *soak) updateArchive() {
	a := &s.archive
	for p := range partitions {
		s.copyNew(subject.LogStream(p), func(m bus.Stored) error {
			_, kind, _ := subject.ParseLog(m.Subject)
			if bytes.Contains(m.Data, []byte(leaverPrefix)) {
				kind = subject.KindTick // it still advances the log's time
			}
			a.logs[p] = append(a.logs[p], audit.Message{Seq: m.Seq, Time: m.Time, Kind: kind, Payload: bytes.Clone(m.Data)})
			return nil
		})
	}
	s.copyNew(subject.StreamTransitions, func(m bus.Stored) error {
		if strings.Contains(m.Subject, leaverPrefix) {
			return nil
		}
		var t membership.Published
		err := json.Unmarshal(m.Data, &t)
		_, token, _ := subject.ParseTransition(m.Subject)
		p := subject.Partition(token, partitions)
		a.transitions[p] = append(a.transitions[p], t)
		return err
	})
}

// auditConfig returns what the partitions' configurations have in common.
func (s *soak) auditConfig() audit.Config {
	cfg := audit.Config{
		Partitions: partitions, Revisions: map[uint64][]audience.Versioned{},
		ForgetAnonymous: map[uint64]audience.Millis{}, ForgetBlank: map[uint64]audience.Millis{},
	}
	newest, err := s.conn.Definitions().Newest(s.t.Context())
	testutil.Must(s.t, err)
	for revision := uint64(1); revision <= newest; revision++ {
		manifest, definitions, err := s.conn.Definitions().Revision(s.t.Context(), revision)
		testutil.Must(s.t, err)
		versioned := make([]audience.Versioned, len(definitions))
		for i, d := range definitions {
			versioned[i] = audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version}
		}
		cfg.Revisions[revision] = versioned
		cfg.ForgetAnonymous[revision] = manifest.ForgetAnonymous
		cfg.ForgetBlank[revision] = manifest.ForgetBlank
	}
	return cfg
}

// audit compares all transitions since the first day with the auditor's.
func (s *soak) audit() {
	cfgs := slices.Repeat([]audit.Config{s.auditConfig()}, partitions)
	logs := make([]iter.Seq[audit.Message], partitions)
	for p := range partitions {
		cfgs[p].Partition = p
		logs[p] = slices.Values(s.archive.logs[p])
	}
	verdicts, err := audit.Installation(cfgs, logs)
	testutil.Must(s.t, err)
	var differences []audit.Difference
	var stored, judged int
	causes := map[membership.Cause]int{}
	for p := range verdicts {
		expected, certain := verdicts[p].Certain(s.archive.transitions[p])
		differences = slices.Concat(differences, audit.Compare(expected, certain), verdicts[p].Transfers, audit.CompareRejected(verdicts[p].Rejected, nil))
		stored += len(s.archive.transitions[p])
		judged += len(certain)
		for i := range certain {
			causes[certain[i].Cause]++
		}
	}
	s.t.Logf("the auditor judged %d of %d transitions, and found %d differences; by cause: %v", judged, stored, len(differences), causes)
	for _, d := range differences[:min(len(differences), 20)] {
		s.t.Error(d)
	}
	if judged < stored*9/10 || judged < s.day*visitors {
		s.t.Errorf("judged transitions: got %d, want nine in ten, and one for each visitor", judged)
	}
	if s.day > returnDays && causes[membership.CauseExpired] == 0 {
		s.t.Error("exits of expired visitors: got 0, want some")
	}
}
