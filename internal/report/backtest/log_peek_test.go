package backtest

import (
	"strings"
	"testing"
)

func TestOnlyLinesWithAUsualKeyRuleOutAColumn(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		log, column string
		want        bool
	}{
		{`{"userId":"u"}`, "customer", true},
		{`{"userId":"u"}`, "user_id", true},
		{"\ufeff\n" + `{"kind":"events","body":{}}`, "customer", true},
		{`{"user_id":"u"}` + "\nbad\n" + `{"Customer":{"id":1}}`, "customer.id", false},
		{`{"anonymous_id":"guest"}`, "customer", false},
		{"note\n" + `{"userId":"u"}`, "customer", false},
	} {
		if got := PeekFields(strings.NewReader(tc.log)).HaveOtherKey(tc.column); got != tc.want {
			t.Errorf("%s in %q: got %t, want %t", tc.column, tc.log, got, tc.want)
		}
	}
}
