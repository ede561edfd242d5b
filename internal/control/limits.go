package control

import (
	"errors"
	"fmt"

	"github.com/go-json-experiment/json/jsontext"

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
	for i, name := range names {
		f := &files[i]
		f.name = name
		var err error
		f.definitions, f.resources, err = rules.ParseResources(name, sources[name], ks.names())
		if err != nil && !errors.As(err, &f.wrong) {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		for j := range f.resources {
			r := &f.resources[j]
			counts[r.Kind]++
			if counts[r.Kind] > ResourcesMax {
				return nil, Refusef(CodeLimit, "%s: too many resources of kind %s: the limit is %d", r.Place, r.Kind, ResourcesMax)
			}
		}
	}
	return files, nil
}

// checkLimits refuses a document, given as JSON, that must not be compiled.
func (k *Kind) checkLimits(src []byte) error {
	if len(src) > SpecMax {
		compact := jsontext.Value(src).Clone()
		_ = compact.Format() // Parse reports invalid JSON
		if len(compact) > SpecMax+defaultsMax {
			return fmt.Errorf("it has %d bytes: the limit is %d", len(compact), SpecMax)
		}
	}
	if k.Limit == nil {
		return nil
	}
	return k.Limit(src)
}
