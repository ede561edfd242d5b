package level

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestARefusalNamesTheLevelOfItsGate(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"schedule needs level 23, but the installation has level 22": Base.Refuse(Level.HasTiming, "schedule"),
		"a model needs level 24, but the installation has level 22":  Base.Refuse(Level.HasModels, "a model"),
		"a model needs level 24, but the installation has level 23":  Previous.Refuse(Level.HasModels, "a model"),
	} {
		if !errors.Is(err, ErrNotFinalized) || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %q, want ErrNotFinalized after %q", err, want)
		}
	}
}

// A new gate that opens at a released level would change what that release's nodes have to read.
func TestReleasedLevelsGainNoGate(t *testing.T) {
	t.Parallel()
	const gatesOf23 = 11
	fromBase, fromPrevious := Base.Pending(), Previous.Pending()
	if len(fromBase) != gatesOf23+len(fromPrevious) {
		t.Errorf("got %d gates that open at level 23, want %d", len(fromBase)-len(fromPrevious), gatesOf23)
	}
	isAboutModels := func(change string) bool { return strings.Contains(change, "models") }
	if !slices.ContainsFunc(fromPrevious, isAboutModels) {
		t.Errorf("from level 23: got the changes %q, want models among them", fromPrevious)
	}
	if got := Newest.Pending(); len(got) > 0 {
		t.Errorf("from the newest level: got the changes %q, want none", got)
	}
}
