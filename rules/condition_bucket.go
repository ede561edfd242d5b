package rules

import (
	"fmt"
	"hash/fnv"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// bucketLeaf is true for a fixed share of users: those for whom the FNV-1a 64 hash of salt and key, modulo
// [audience.BucketShares], is below the limit.
type bucketLeaf struct {
	salt  string
	limit uint64
}

func (c *compiler) draftBucket(d *draft, cond *audience.Bucket) { d.leaf = newBucketLeaf(cond) }

func newBucketLeaf(c *audience.Bucket) *bucketLeaf {
	return &bucketLeaf{salt: c.Salt, limit: uint64(c.Share())}
}

func (l *bucketLeaf) bucket(key membership.UserKey) uint64 {
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%s/%s", l.salt, key)
	return h.Sum64() % audience.BucketShares
}

func (l *bucketLeaf) has(key membership.UserKey) bool { return l.bucket(key) < l.limit }

func (l *bucketLeaf) timed() bool { return false }

func (l *bucketLeaf) holds(e *Evaluator, _ condIndex) bool { return l.has(e.key) }

func (l *bucketLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	return l.holds(e, c), membership.Never
}

func (l *bucketLeaf) observed(e *Evaluator, _ condIndex) observation {
	return observation{value: l.bucket(e.key)}
}

func (l *bucketLeaf) shortfall(*Evaluator, audience.Condition, any) string {
	return "nothing: it is fixed by the key"
}

func (l *bucketLeaf) addLookbacks(*lookbackWalk, *condition, bool) {}

// affectedBy evaluates the merged user's key, which may fall into another bucket.
func (l *bucketLeaf) affectedBy(k *lingerCheck, c condIndex, _ int64, p polarity) bool {
	return !k.helps(l, c, p)
}
