package rules

import "testing"

func TestIdleBranchBesideAMatchingOneIsANote(t *testing.T) {
	t.Parallel()
	bodies := []string{
		`"type":"page","name":"Home","context":{"campaign":{"name":"sale"}}`,
		`"type":"screen","name":"Start","context":{"app":{"name":"shop"}}`,
	}
	const (
		page   = `{page: "*", where: {context.campaign.name: sale}}`
		screen = `{screen: "*", where: {context.campaign.name: sale}}`
	)
	for when, wantNote := range map[string]bool{
		`{any: [` + page + `, ` + screen + `]}`:                             true,
		`{none: [` + page + `, ` + screen + `]}`:                            true,
		`{any: [{page: Home}, {screen: Home}]}`:                             true,
		`{all: [` + page + `, ` + screen + `]}`:                             false,
		`{any: [{user: known}, ` + screen + `]}`:                            false,
		`{any: [` + page + `, {screen: Basket}]}`:                           false,
		`{any: [` + page + `, {page: Home, where: {context.campain: x}}]}`:  false,
		`{any: [` + page + `, {screen: Start, where: {tab: x}, count: 0}]}`: false,
	} {
		got := show(t, NewSightings(parseRule(t, when)), bodies...).Findings()
		if len(got) != 1 || got[0].Note != wantNote {
			t.Errorf("%s: got %v, want one finding with Note %t", when, got, wantNote)
		}
	}
}
