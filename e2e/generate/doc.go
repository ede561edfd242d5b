// Package generate draws random audiences, entities, models and traffic from a seed.
//
// Its vocabulary is small on purpose. A few event names, values and durations collide often, so that windows
// end at the instant of the next event, ids repeat, and a rule change keeps half of the state. The package
// does not know how audiences are evaluated.
package generate
