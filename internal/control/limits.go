package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Compiling a resource costs far more than reading it. So the number of resources, the size of each and the limits of
// its kind are checked first.

// defaultsMax bounds the bytes of the defaults that a canonical form leaves out.
const defaultsMax = 1 << 10

// readFile is a file whose resources are not compiled yet.
type readFile struct {
	name        string
	definitions []*audience.Definition
	resources   []audience.Resource
	wrong       audience.Diagnostics
}

// read reads some files, and refuses them if they have too many resources of a kind.
func (ks Kinds) read(names []string, sources map[string][]byte) ([]readFile, error) {
	files, counts := make([]readFile, len(names)), map[string]int{}
	var budget celfunc.Budget // for what Parse compiles
	for i, name := range names {
		f := &files[i]
		f.name = name
		var err error
		f.definitions, f.resources, err = ks.readOne(name, sources[name], &budget)
		if err != nil && !errors.As(err, &f.wrong) {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		for j := range f.resources {
			r := &f.resources[j]
			counts[r.Kind]++
			if counts[r.Kind] > ResourcesMax {
				return nil, Refusef(CodeLimit, "%s: too many resources of kind %s: the limit is %d", r.Place, r.Kind, ResourcesMax)
			}
			if err := chargeFormulas(r, &budget); err != nil {
				return nil, audience.Diagnostics{{Place: r.Place, Message: err.Error()}}
			}
		}
	}
	return files, nil
}

// readOne reads a file. If it has mistakes, those of its expressions are reported too, unless compiling them would
// exceed the budget.
func (ks Kinds) readOne(name string, src []byte, budget *celfunc.Budget) ([]*audience.Definition, []audience.Resource, error) {
	affordable, hasExpressions := true, false
	definitions, resources, err := audience.ParseResources(name, src, ks.names(), func(m *audience.Match) audience.Diagnostics {
		hasExpressions = true
		// Each file is compiled apart, so a repeated text is charged again.
		affordable = affordable && !errors.Is(budget.Formula(m.CEL), celfunc.ErrBudget)
		return nil
	})
	if err != nil && hasExpressions && affordable {
		return rules.ParseResources(name, src, ks.names())
	}
	return definitions, resources, err
}

// chargeFormulas charges a resource's formulas to a budget. It leaves the limits of each one to [Kind.Limit].
func chargeFormulas(r *audience.Resource, budget *celfunc.Budget) (err error) {
	if !bytes.Contains(r.JSON, []byte("formula")) {
		return nil
	}
	audience.EachField(r.File, r.JSON, func(_ audience.Place, key, text string) {
		if key == "formula" && len(text) <= audience.StringMax && errors.Is(budget.Formula(text), celfunc.ErrBudget) {
			err = celfunc.ErrBudget
		}
	})
	return err
}

// Costly reports whether any document is beyond the limits of paths and expressions. Nothing may then compile the
// definitions before [Documents.CheckChanged] has passed, and such resources are missing until [Documents.AdmitStored] has.
func (d *Documents) Costly() bool { return d.costly != nil }

// CheckChanged applies the limits of expressions to the definitions that differ from the stored ones.
func (d *Documents) CheckChanged(stored []*audience.Definition) error {
	if !d.Costly() {
		return nil
	}
	old := byKey(stored)
	changed := slices.DeleteFunc(slices.Clone(d.Definitions), func(def *audience.Definition) bool {
		same := old[def.Audience]
		delete(old, def.Audience) // a second copy is not exempt
		return same != nil && same.Digest() == def.Digest()
	})
	if refused := new(celfunc.Budget).Definitions(changed); refused != nil {
		return d.withExcerpts(refused)
	}
	return nil
}

func (d *Documents) checkAgainst(ctx context.Context, conn *bus.Conn) error {
	if d == nil || !d.Costly() {
		return nil
	}
	_, stored, err := conn.Definitions().Current(ctx)
	if err != nil {
		return err
	}
	if err := d.CheckChanged(stored); err != nil {
		return err
	}
	return d.AdmitStored(ctx, conn)
}

// ParseDrafts is [rules.Parse], except that the limits of expressions spare a draft that equals the stored definition.
func ParseDrafts(ctx context.Context, conn *bus.Conn, text string) ([]*audience.Definition, error) {
	drafts, refused := rules.Parse("", []byte(text))
	if refused == nil {
		return drafts, nil
	}
	drafts, err := audience.Parse("", []byte(text))
	if err != nil {
		return nil, refused
	}
	d := &Documents{Definitions: drafts, Sources: map[string][]byte{"": []byte(text)}, costly: refused}
	return drafts, d.checkAgainst(ctx, conn)
}

// checkSize refuses a document, given as JSON, that is too large to compile.
func checkSize(src []byte) error {
	if len(src) > SpecMax {
		compact := jsontext.Value(src).Clone()
		_ = compact.Format() // Parse reports invalid JSON
		if len(compact) > SpecMax+defaultsMax {
			return fmt.Errorf("it has %d bytes: the limit is %d", len(compact), SpecMax)
		}
	}
	return nil
}

// deferredResource is beyond its kind's limit. It is compiled only if the stored resource of its name is so too.
type deferredResource struct {
	kind    *Kind
	source  *audience.Resource
	text    string
	refusal audience.Diagnostics
}

// deferBeyondLimit sets a resource aside for [Documents.AdmitStored] if its kind's limit refuses it, and reports whether it did.
func (d *Documents) deferBeyondLimit(kind *Kind, r *audience.Resource, text string) bool {
	if kind.Limit == nil || !validName(r.Name) || checkSize(r.JSON) != nil {
		return false
	}
	err := kind.Limit(r.JSON, nil)
	if err != nil {
		d.deferred = append(d.deferred, deferredResource{kind: kind, source: r, text: text, refusal: mistakeIn(r, err.Error())})
	}
	return err != nil
}

// deferredFindings says which limit each deferred resource exceeds.
func (d *Documents) deferredFindings() (found audience.Diagnostics) {
	for _, r := range d.deferred {
		found = append(found, r.refusal...)
	}
	return found
}

// AdmitStored adds the resources that are beyond a limit to d.Resources. It refuses one that exceeds the limit
// anywhere that the stored resource of its name does not.
func (d *Documents) AdmitStored(ctx context.Context, conn *bus.Conn) error {
	for len(d.deferred) > 0 {
		r := d.deferred[0]
		var stored storedResource
		_, err := conn.Records(resourceRecords(r.kind.Name)).GetJSON(ctx, r.source.Name, &stored)
		if err != nil && !errors.Is(err, bus.ErrNotInstalled) {
			return err
		}
		if err := r.kind.Limit(r.source.JSON, stored.Spec); err != nil {
			return d.withExcerpts(mistakeIn(r.source, err.Error()))
		}
		if wrong := d.add(r.kind, r.source, r.text); wrong != nil {
			return d.withExcerpts(wrong)
		}
		d.deferred = d.deferred[1:]
	}
	return nil
}
