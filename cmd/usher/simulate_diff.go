package main

import (
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// change is what makes a transition the same on both sides.
type change struct {
	register
	kind membership.TransitionKind
	at   int64
}

// register is whose and of which audience a transition is.
type register struct {
	audience membership.AudienceKey
	key      membership.UserKey
	shadow   bool
}

func registerOf(t *membership.Published) register { return register{t.Audience, t.Key, t.Shadow} }

func changeOf(t *membership.Published) change { return change{registerOf(t), t.Kind, t.Position.At} }

// differing is what only one side has.
type differing struct {
	onlyLive, onlySimulated []membership.Published
	uncounted               bool // n of some could not be compared
}

// differences compares what the live audiences did with what the simulated
// ones would have done. N is compared where it can be the same: if the
// partition's log is whole, so that the simulated register begins where the
// live one did, and the register has no other difference.
func differences(live, simulated []membership.Published, whole []bool) differing {
	d := differing{onlyLive: lacking(live, simulated), onlySimulated: lacking(simulated, live)}
	other := make(map[register]bool)
	for _, side := range [][]membership.Published{d.onlyLive, d.onlySimulated} {
		for i := range side {
			other[registerOf(&side[i])] = true
		}
	}
	ns := make(map[change]uint64, len(live))
	for i := range live {
		ns[changeOf(&live[i])] = live[i].N
	}
	wrong := make(map[change]bool)
	for i := range simulated {
		t := &simulated[i]
		token, err := subject.Encode(string(t.Key))
		if err != nil || !whole[subject.Partition(token, len(whole))] {
			d.uncounted = true
			continue
		}
		if n, same := ns[changeOf(t)]; same && n != t.N && !other[registerOf(t)] {
			wrong[changeOf(t)] = true
		}
	}
	d.onlyLive = append(d.onlyLive, among(live, wrong)...)
	d.onlySimulated = append(d.onlySimulated, among(simulated, wrong)...)
	return d
}

// nWords says of which transitions n was compared.
func (d *differing) nWords(l *liveSimulation) string {
	if d.uncounted || l.purged {
		return "; not by n where the log is incomplete"
	}
	return ", and by n"
}

// lacking returns those of one side that the other lacks.
func lacking(side, other []membership.Published) []membership.Published {
	has := make(map[change]int, len(other))
	for i := range other {
		has[changeOf(&other[i])]++
	}
	var out []membership.Published
	for i := range side {
		c := changeOf(&side[i])
		if has[c] > 0 {
			has[c]--
			continue
		}
		out = append(out, side[i])
	}
	return out
}

func among(side []membership.Published, changes map[change]bool) []membership.Published {
	var out []membership.Published
	for i := range side {
		if changes[changeOf(&side[i])] {
			out = append(out, side[i])
		}
	}
	return out
}
