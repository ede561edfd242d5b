package control

import (
	"fmt"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// Supply describes the traits that a resource sets.
type Supply struct {
	Scope  string   // empty for users
	Traits []string // those that its document names
	Others bool     // it also sets traits that only its source names
}

// WithoutSupplied revises the findings that nothing recorded satisfies a trait condition, where a resource among the
// documents sets that trait. Pending reports whether the recorded messages may lack a resource's values.
//
// It drops the finding that a named trait is missing. Where a pending resource may still satisfy the condition, the
// finding becomes a note.
func (d *Documents) WithoutSupplied(found audience.Diagnostics, pending func(Ref) bool) (kept audience.Diagnostics) {
	for _, f := range found {
		if d.reviseSupplied(&f, pending) {
			kept = append(kept, f)
		}
	}
	return kept
}

// reviseSupplied reports whether to keep a finding.
func (d *Documents) reviseSupplied(f *audience.Diagnostic, pending func(Ref) bool) bool {
	wanted, isAbsence := strings.CutPrefix(f.Message, "no recorded message has the trait ")
	if !isAbsence {
		return true
	}
	def := d.definitionAt(f.Place)
	for _, doc := range d.Resources {
		supply := doc.Spec.Supplies
		if supply == nil || def == nil || supply.Scope != def.Scope {
			continue
		}
		named, onlyValue := supply.names(wanted)
		if named && !onlyValue {
			return false
		}
		mayHave := named || supply.Others
		if mayHave && pending(Ref{Kind: doc.Kind, Name: doc.Name}) {
			f.Note, f.Remedy = true, fmt.Sprintf("%s %s may supply it", doc.Kind, doc.Name)
		}
	}
	return true
}

// names reports whether a finding's words begin with one of the traits or a path below it, and whether a comparison
// follows. Then the trait was recorded, with other values.
func (s *Supply) names(words string) (named, onlyValue bool) {
	for _, trait := range s.Traits {
		rest, ok := strings.CutPrefix(words, trait)
		if ok && (rest == "" || rest[0] == '.' || rest[0] == ' ') {
			return true, strings.Contains(rest, " ")
		}
	}
	return false, false
}
