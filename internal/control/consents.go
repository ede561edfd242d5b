package control

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// These match whole words of a trait's name, as [wordsOf] spells it.
var (
	refusalName    = regexp.MustCompile(`_(unsub|unsubscribed?|opt(ed)?_?out|do_?not|dont|dnc|suppressed|no_(ads|contact|e?_?mails?|marketing|newsletters?|sms))_`)
	permissionName = regexp.MustCompile(`_(consent(s|ed)?|opt(ed)?_?in|subscribed|newsletters?|marketing|ads?|gdpr|contactable|e?mailable)_`)

	wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	separator = regexp.MustCompile(`[^a-z0-9]+`)
)

// wordsOf returns a name in lower case, with an underscore before and after each word.
func wordsOf(name string) string {
	name = strings.ToLower(wordStart.ReplaceAllString(name, "${1}_$2"))
	return "_" + separator.ReplaceAllString(name, "_") + "_"
}

// NamesRefusal reports whether a trait's name suggests that true means "not permitted", as unsubscribed does.
func NamesRefusal(trait string) bool { return refusalName.MatchString(wordsOf(trait)) }

// NamesPermission reports whether a trait's name suggests that it records a permission or a refusal.
func NamesPermission(trait string) bool {
	return NamesRefusal(trait) || permissionName.MatchString(wordsOf(trait))
}

// consentWarnings warns of the consents whose default values contradict their name.
func (d *Documents) consentWarnings() (found audience.Diagnostics) {
	for _, def := range d.Definitions {
		if name := def.Consent(); NamesRefusal(name) && def.ConsentValues.Withdrawn == nil {
			found = append(found, audience.Diagnostic{
				Place: def.Place,
				Message: fmt.Sprintf("consent %s names no values, so true grants it and false withdraws it: "+
					"any page can subscribe a customer again with %[1]s: false, and none can opt out", name),
				Remedy: "add withdrawn: true and granted: [false, null]; if true does mean permitted, write withdrawn: false",
			})
		}
	}
	return found
}

// ResubscribeWarnings warns of the consents whose opt-outs any later grant undoes. That suits a shop whose database
// hears of every opt-out, so it is not among [Documents.Warnings], which can fail a check.
func ResubscribeWarnings(definitions ...*audience.Definition) (found audience.Diagnostics) {
	for _, def := range definitions {
		if name := def.Consent(); name != "" && !def.ConsentValues.Explicit {
			found = append(found, audience.Diagnostic{
				Place:   def.Place,
				Message: fmt.Sprintf("a server's routine grant, as at a checkout, undoes an opt-out of the consent %s", name),
				Remedy:  "declare it with resubscribe: explicit, under which only a renewal does",
			})
		}
	}
	return found
}

// WarningsIfComplete returns the further warnings that hold if the documents have all definitions. Otherwise
// [Service.Review] finds them, with the stored ones.
func (d *Documents) WarningsIfComplete() (found audience.Diagnostics) {
	definitions := byKey(d.Definitions)
	for _, doc := range d.Resources {
		if doc.Spec.Fit != nil {
			found = append(found, doc.fit(definitions).IfComplete...)
		}
	}
	return found
}
