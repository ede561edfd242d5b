package example

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// depthMax bounds the nesting of an invented value, each of whose lists has two members.
	depthMax = 8
	// numericID is an invented id. A receiver may act on the order or customer of an id, so it is an unlikely one.
	numericID = 999_000_001
)

// inventor makes up values from their names, and from the types of recorded ones.
type inventor struct {
	now     int64 // Unix milliseconds
	variant int   // 0 or 1: which of two events, or members of a list
	person  bool  // a name is a person's, not a product's
	depth   int
}

var (
	capital = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	letters = regexp.MustCompile(`[a-z0-9]+`)
	// fieldName excludes the names that are data themselves, such as addresses and ids.
	fieldName    = regexp.MustCompile(`^[\pL_$][\pL_ -]*\d{0,2}[\pL_ -]*$`)
	currencyCode = regexp.MustCompile(`^[A-Za-z]{3}$`)
)

// words are the parts of a field's name, in lower case.
type words []string

func wordsOf(name string) words {
	return letters.FindAllString(strings.ToLower(capital.ReplaceAllString(name, "$1 $2")), -1)
}

// end reports whether the last word is one of a list that is separated by spaces.
func (w words) end(list string) bool {
	return len(w) > 0 && slices.Contains(strings.Fields(list), w[len(w)-1])
}

func (w words) isID() bool { return w.end("id ids sku skus number code key token") }

func (w words) isAmount() bool {
	return w.end("amount cost discount price revenue shipping subtotal tax total value")
}

func (w words) isCount() bool { return w.end("count qty quantity rating") }

// value returns a value like a recorded one. If that is nil, the name decides the type too.
func (in inventor) value(name string, like any) any {
	in.depth++
	if in.depth > depthMax {
		return nil
	}
	w := wordsOf(name)
	switch like := like.(type) {
	case object:
		out := object{}
		for field, value := range like {
			if value != nil && fieldName.MatchString(field) {
				out[field] = in.value(field, value)
			}
		}
		return out
	case []any:
		if len(like) > 0 {
			return in.list(name, like[0])
		}
		return in.list(name, in.guessMember(w))
	case bool:
		return true
	case float64:
		return in.number(w, like)
	case string:
		return in.text(w, like)
	}
	switch {
	case w.end("products items cart basket"):
		return in.list(name, in.product())
	case w.isAmount(), w.isCount():
		return in.number(w, 0)
	}
	return in.text(w, "")
}

func (in inventor) guessMember(w words) any {
	if w.end("products items cart basket") {
		return in.product()
	}
	return ""
}

func (in inventor) list(name string, like any) []any {
	first, second := in, in
	first.variant, second.variant = 0, 1
	return []any{first.value(name, like), second.value(name, like)}
}

// object returns values like the recorded ones at the start of some paths.
func (in inventor) object(like object, paths []string) object {
	out := object{}
	for _, path := range paths {
		if name := firstName(path); like[name] != nil {
			out[name] = in.value(name, like[name])
		}
	}
	return out
}

func (in inventor) product() object {
	in.person, in.depth = false, 0
	out := object{}
	for _, name := range []string{"product_id", "name", "price", "quantity"} {
		out[name] = in.value(name, nil)
	}
	return out
}

// complete adds a value at a path where there is none, also in each row of a list.
func (in inventor) complete(parent any, p path) {
	if len(p.names) == 0 || len(p.names) > depthMax {
		return
	}
	switch parent := parent.(type) {
	case []any:
		for i, row := range parent {
			in.variant = i
			in.complete(row, p)
		}
	case object:
		name, last := p.names[0], len(p.names) == 1
		if parent[name] == nil {
			parent[name] = in.missing(name, last, p.numeric)
		}
		in.complete(parent[name], path{p.names[1:], p.numeric})
	}
}

// missing guesses a value that no recorded event had. Unless it is the last of its path, it has fields.
func (in inventor) missing(name string, last, numeric bool) any {
	guessed := in.value(name, nil)
	_, isList := guessed.([]any)
	switch w := wordsOf(name); {
	case isList:
	case !last:
		return object{}
	case numeric && !w.isID() && !w.end("currency"):
		return in.number(w, 0)
	}
	return guessed
}

func (in inventor) number(w words, like float64) float64 {
	whole := like == math.Trunc(like)
	switch {
	case w.isID(), w.end("account buyer contact customer member order owner user"):
	case w.end("cents"):
		return pick(in, 4950.0, 1825)
	case w.isAmount() && whole && like >= 1000: // perhaps in cents, or in a small unit
		return pick(in, 4950.0, 1825)
	case w.isAmount() && whole && like != 0:
		return pick(in, 49.0, 18)
	case w.isAmount(), !whole:
		return pick(in, 49.5, 18.25)
	case w.end("at time timestamp date") && like > 1e11:
		return float64(in.now)
	case w.end("at time timestamp date"):
		return float64(in.now / 1000)
	case w.isCount(), math.Abs(like) < 100:
		return pick(in, 1.0, 2)
	}
	return float64(numericID + in.variant)
}

// text keeps the format of a recorded time, number, URL or e-mail address.
func (in inventor) text(w words, like string) string {
	now := time.UnixMilli(in.now).UTC()
	_, timeErr := time.Parse(time.RFC3339, like)
	_, dateErr := time.Parse(time.DateOnly, like)
	number, numberErr := strconv.ParseFloat(like, 64)
	switch {
	case w.end("currency") && currencyCode.MatchString(like):
		return like
	case w.end("currency"):
		return "USD"
	case w.end("phone mobile"), slices.Contains(w, "phone") && w.end("number"):
		return "+12025550100" // reserved for fiction
	case w.end("email"), strings.Contains(like, "@") && !strings.ContainsAny(like, " /"):
		return "alex@example.com"
	case dateErr == nil, like == "" && w.end("date birthday"):
		return now.Format(time.DateOnly)
	case timeErr == nil, like == "" && w.end("at time timestamp"):
		return now.Format(time.RFC3339)
	case numberErr == nil && !math.IsNaN(number):
		return strconv.FormatFloat(in.number(w, number), 'f', -1, 64)
	case slices.Contains(w, "image"):
		return fmt.Sprintf("https://example.com/images/%d.png", in.variant+1)
	case w.end("url link") || strings.HasPrefix(like, "http://") || strings.HasPrefix(like, "https://"):
		return fmt.Sprintf("https://example.com/products/%d", in.variant+1)
	case w.isID():
		return fmt.Sprintf("TEST-%d", 1001+in.variant)
	}
	return in.label(w)
}

func (in inventor) label(w words) string {
	switch joined := strings.Join(w, ""); {
	case slices.Contains([]string{"firstname", "givenname"}, joined):
		return "Alex"
	case slices.Contains([]string{"lastname", "familyname", "surname"}, joined):
		return "Example"
	case in.person && w.end("name"):
		return "Alex Example"
	case slices.Contains([]string{"name", "title", "product", "productname", "itemname"}, joined):
		return pick(in, "Canvas bag", "Wool socks")
	}
	return strings.Join(slices.Concat(words{pick(in, "Example", "Another")}, w), " ")
}

func pick[T any](in inventor, first, second T) T {
	if in.variant == 0 {
		return first
	}
	return second
}
