package membership

import "reflect"

// JSONType returns a struct type with the fields that [Published.MarshalJSON] writes,
// for generating a schema.
func (Published) JSONType() reflect.Type { return reflect.TypeFor[wireTransition]() }
