package membership

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"
)

// DataMax bounds the public attributes of a user, in bytes of JSON.
const DataMax = 8 << 10

// CarriedMax bounds the data of a transition, in bytes of JSON. It holds any value of the largest
// event, which can grow sixfold when it is encoded again.
const CarriedMax = 256 << 10

// Values holds computed values by name. A missing value has no entry. Values are those of
// encoding/json, except that an integer too large for a float64 is a [json.Number].
// Treat them as read-only: they may be shared.
type Values map[string]any

// UnmarshalJSON reads an object without rounding large integers.
func (v *Values) UnmarshalJSON(data []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var object map[string]any
	if err := decoder.Decode(&object); err != nil {
		return err
	}
	convertNumbers(object)
	*v = object
	return nil
}

// convertNumbers replaces each [json.Number] with a float64, except for long integers.
func convertNumbers(x any) any {
	const exactDigits = 15
	switch x := x.(type) {
	case json.Number:
		long := len(strings.TrimPrefix(string(x), "-")) > exactDigits && !strings.ContainsAny(string(x), ".eE")
		if f, err := x.Float64(); err == nil && !long {
			return f
		}
	case []any:
		for i := range x {
			x[i] = convertNumbers(x[i])
		}
	case map[string]any:
		for name := range x {
			x[name] = convertNumbers(x[name])
		}
	}
	return x
}

// Attributes is a user's attributes at one instant. It is also the message on
// usher.attributes.<key>, which holds all public attributes and replaces earlier ones.
type Attributes struct {
	Key    UserKey `json:"key"`
	Values Values  `json:"attributes" doc:"by name; missing values are left out"`
	// Inexact names the attributes that lost events at a memory limit.
	Inexact []string `json:"inexact,omitempty" doc:"attributes that lost events at a memory limit"`
	// Omitted names the attributes that were dropped at a size limit.
	Omitted []string `json:"omitted,omitempty" doc:"attributes that were dropped at a size limit"`
	// Identified is set on public attributes if Key is a user ID, which the token of an
	// anonymous visitor must not read.
	Identified bool `json:"identified,omitempty" doc:"only in public profiles: the key is a user ID"`
	// Position is that of the user's last applied message, as [ParsePosition] reads it. The
	// later position wins; at equal positions, the later At.
	Position string `json:"position" doc:"position of the user's last applied message; 0-0-0 if there is none"`
	// At is the instant for which the values were computed.
	At time.Time `json:"at" doc:"the instant for which the values were computed"`
	// ExpiresAt is a lower bound for when time alone changes a value; nil means never.
	ExpiresAt *time.Time `json:"expiresAt" doc:"lower bound for when time alone changes the response; null means never"`
}

// Profile is a user's attributes and memberships. A public profile has only public
// attributes and audiences, and its ExpiresAt covers only the attributes.
type Profile struct {
	Attributes
	// Memberships are sorted, and exclude shadow audiences.
	Memberships []AudienceKey `json:"memberships"`
	// SignedInAs is the user that an anonymous id was last merged into, which holds its earlier history. A
	// public profile never has it.
	SignedInAs UserKey `json:"signedInAs,omitempty" doc:"the user that this anonymous id was last merged into"`
}
