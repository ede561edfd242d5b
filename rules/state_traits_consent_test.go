package rules

import "testing"

func TestUpgradeRestoresATraitThatAGuestHadReplaced(t *testing.T) {
	old, err := CompileFor(17, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	current, err := Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	own := trait{name: "email", value: "own"}
	st := &State{known: true, Traits: Traits{{name: "email", value: "guest", setBy: setBy{untrusted: true}, hidden: &own}}}
	e := NewEvaluator()
	e.Begin(st, "u", old, 1)
	e.Replace(current, nil)
	if got := st.Traits.Map()["email"]; got != "own" {
		t.Errorf("email: got %v, want own", got)
	}
}

func TestPageWithdrawalIsPinnedButKeepsAVisitorAnonymous(t *testing.T) {
	st := State{Traits: Traits{{name: "news", value: false, setBy: setBy{public: true, untrusted: true}}}.under(consents{{Name: "news", ConsentValues: defaultConsent.ConsentValues}})}
	if known, evictable := st.HasServerTraits(), st.Traits[0].evictable(false); known || evictable {
		t.Errorf("got server traits %v and evictable %v, want neither", known, evictable)
	}
}
