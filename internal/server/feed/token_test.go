package feed

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/usher-audiences/usher"
)

func TestVerifyClaims(t *testing.T) {
	t.Parallel()
	const secret = "a secret that is long enough for HS256"
	in := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
	hour := in(time.Hour)
	for name, c := range map[string]struct {
		claims jwt.MapClaims
		want   usher.UserKey // empty if the token is refused
	}{
		"string sub":           {jwt.MapClaims{"sub": "u_42", "exp": hour}, "u_42"},
		"integer sub":          {jwt.MapClaims{"sub": 42, "exp": hour}, "42"},
		"64-bit sub":           {jwt.MapClaims{"sub": int64(9007199254740993), "exp": hour}, "9007199254740993"},
		"fractional sub":       {jwt.MapClaims{"sub": 4.2, "exp": hour}, ""},
		"sub with an exponent": {jwt.MapClaims{"sub": json.Number("1e3"), "exp": hour}, ""},
		"null sub":             {jwt.MapClaims{"sub": nil, "exp": hour}, ""},
		"boolean sub":          {jwt.MapClaims{"sub": true, "exp": hour}, ""},
		"list sub":             {jwt.MapClaims{"sub": []int{42}, "exp": hour}, ""},
		"no sub":               {jwt.MapClaims{"exp": hour}, ""},
		"no exp":               {jwt.MapClaims{"sub": "u"}, ""},
		"fractional exp":       {jwt.MapClaims{"sub": "u", "exp": float64(hour) + 0.5}, "u"},
		"exp in the year 9999": {jwt.MapClaims{"sub": "u", "exp": int64(253402300799)}, "u"},
		"exp in milliseconds":  {jwt.MapClaims{"sub": "u", "exp": hour * 1000}, ""},
		"exp in nanoseconds":   {jwt.MapClaims{"sub": "u", "exp": hour * 1e9}, ""},
		"exp out of range":     {jwt.MapClaims{"sub": "u", "exp": 1e300}, ""},
		"signer is ahead":      {jwt.MapClaims{"sub": "u", "exp": hour, "nbf": in(5 * time.Second), "iat": in(5 * time.Second)}, "u"},
		"signer is behind":     {jwt.MapClaims{"sub": "u", "exp": in(-time.Second)}, "u"},
		"not valid yet":        {jwt.MapClaims{"sub": "u", "exp": hour, "nbf": in(time.Minute)}, ""},
		"expired":              {jwt.MapClaims{"sub": "u", "exp": in(-time.Minute)}, ""},
	} {
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, c.claims).SignedString([]byte(secret))
		if err != nil {
			t.Fatal(err)
		}
		got, err := verify(secret, token)
		if got.key != c.want || errors.Is(err, ErrToken) != (c.want == "") {
			t.Errorf("%s: got key %q and error %v, want key %q", name, got.key, err, c.want)
		}
		if err == nil && !got.until.After(time.Now()) {
			t.Errorf("%s: the stream would end immediately, at %v", name, got.until)
		}
	}
}
