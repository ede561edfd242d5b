package importer

import (
	"strings"
	"testing"
)

// TestAddedNameHasItsOwnCutoff imports both names of a total after an edit has added one. The old name was counted
// live long before the new one.
func TestAddedNameHasItsOwnCutoff(t *testing.T) {
	t.Parallel()
	const total = "attribute: spent\nvalue: {sum: total, of: Order, within: lifetime}\n"
	renamed := func(at int64, total int) string {
		return strings.Replace(order("userId", "ann", at, total), "Order", "order", 1)
	}
	o := newOffline(t, compile(t, 1, total))
	o.earlier = map[string]int64{"track Order": cutoff - 10*day}
	var source []string
	source = append(source, order("userId", "ann", cutoff-20*day, 1000))
	for i := range int64(100) { // so many that the total no longer lists the first
		source = append(source, order("userId", "ann", cutoff-9*day+i*hour, 1))
		o.send(cutoff-9*day+i*hour, source[len(source)-1])
	}
	source = append(source, renamed(cutoff-4*day, 10_000))
	o.send(cutoff-4*day, source[len(source)-1])
	o.send(cutoff+hour, renamed(cutoff+hour, 100_000))
	o.edit(cutoff+day, strings.Replace(total, "Order", "[Order, order]", 1)+"backfill: {replay: 1d}\n")
	o.expect("ann", "spent", 100_100)
	o.purged = len(o.log)
	o.load(cutoff+2*day, source)
	o.expect("ann", "spent", 111_100)
}
