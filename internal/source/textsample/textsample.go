// Package textsample collects the first distinct short texts of a column. That is all of them, if the column holds a
// state such as a boolean or a consent.
package textsample

import (
	"encoding/json"
	"slices"
)

const (
	textsMax  = 12
	lengthMax = 64 // bytes of JSON
)

// Add returns the sample with a JSON value, if that is a new text and there is room.
func Add(sample []string, value []byte) []string {
	if len(sample) == textsMax || len(value) <= len(`""`) || len(value) > lengthMax || value[0] != '"' {
		return sample
	}
	if slices.ContainsFunc(sample, func(known string) bool { return known == string(value[1:len(value)-1]) }) {
		return sample // most cells end here, without being decoded
	}
	var text string
	if json.Unmarshal(value, &text) != nil || slices.Contains(sample, text) {
		return sample
	}
	return append(sample, text)
}
