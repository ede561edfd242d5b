package audience

import (
	"fmt"
	"math"
	"strconv"
)

// Bucket is true for a share of all keys, chosen by hash.
type Bucket struct {
	Place
	Percent float64
	Salt    string
}

// BucketShares is the number of hash buckets into which keys are divided.
const BucketShares = 10_000

// Share returns the number of buckets, counted from the first, for which the condition is true.
func (c *Bucket) Share() int { return int(math.Round(c.Percent * (BucketShares / 100))) }

func bucketKind() kind {
	return kind{
		words:    []describedWord{{"bucket", "A share of all users, chosen by a hash of the key."}},
		examples: []string{"{bucket: {percent: 10, salt: spring}}"},
		read:     readBucket,
		schema: func(word string) schema {
			percent := schema{"type": "number", "minimum": 0, "maximum": 100}
			inner := schemaMapping("", schema{"percent": percent, "salt": schemaText(0, StringMax)}, "percent")
			return schemaMapping("", schema{word: inner}, word)
		},
	}
}

func readBucket(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, "a bucket condition", []string{"bucket"})
	inner, ok := p.mappingOf(word.value, "bucket", "percent", "salt")
	if !ok || !p.needs(inner, "bucket", "percent") {
		return nil
	}
	c := &Bucket{Place: m.Place}
	percent := inner.get("percent")
	c.Percent = percent.number
	switch {
	case !p.is(percent, parserNumber, "percent", "a number"):
	case c.Percent < 0 || c.Percent > 100:
		p.report(percent.Place, fmt.Sprintf("percent must be from 0 to 100, got %s", percent.text), "")
	}
	if salt := inner.get("salt"); salt != nil && (salt.kind != parserString || salt.text != "") {
		c.Salt, _ = p.str(salt, "salt")
	}
	return c
}

// Label names the salt.
func (c *Bucket) Label() string { return "bucket " + c.Salt }

// Needs returns the bound on the key's bucket as text.
func (c *Bucket) Needs() string { return "< " + strconv.Itoa(c.Share()) }

// Inner returns nil: a bucket is a leaf.
func (c *Bucket) Inner() []Condition { return nil }

// Events returns nil: a bucket reads no events.
func (c *Bucket) Events() []*Match { return nil }

func (c *Bucket) canonical(f canonicalForm) string {
	percent := c.Percent
	if f.identity {
		percent = float64(c.Share()) / (BucketShares / 100)
	}
	return canonicalText(map[string]any{"bucket": map[string]any{"percent": percent, "salt": c.Salt}})
}

func (c *Bucket) lint(l *linter) analysis {
	t := outcomes{holds: c.Share() > 0, fails: c.Share() < BucketShares}
	switch {
	case c.Percent == 0:
		l.report(c.Place, "no user is in a bucket of 0 percent", "raise percent, or write status: paused to switch the audience off")
	case !t.holds:
		l.report(c.Place, "percent rounds to 0.00, so no key is in the bucket", "raise it to at least 0.01")
	case !t.fails:
		l.report(c.Place, "every user is in a bucket of 100 percent", "remove the condition, or lower percent")
	}
	return analysis{t, t, t}
}
