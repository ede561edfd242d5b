package admin

import (
	"bytes"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

func TestTextKeepsCharactersThatYAMLRefuses(t *testing.T) {
	t.Parallel()
	want, err := rules.Parse("f", []byte(`{audience: a, when: {trait: t, eq: "\u007f\u0085\u2028\ufffe é 😀"}}`))
	testutil.Must(t, err)
	got, err := rules.Parse("f", []byte(Text(want)))
	testutil.Must(t, err)
	if !bytes.Equal(got[0].Canonical(), want[0].Canonical()) {
		t.Errorf("got %q, want %q", got[0].Canonical(), want[0].Canonical())
	}
}
