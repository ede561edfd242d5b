package parquet

import (
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/parquet-go/parquet-go"
)

func TestDecimalsAreExact(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	for range 500 {
		n, scale := new(big.Int).Mul(big.NewInt(random.Int64()-1<<62), big.NewInt(random.Int64N(1<<random.IntN(62)))), random.Int64N(20)
		stored := new(big.Int).Mod(n, new(big.Int).Lsh(big.NewInt(1), 128)).FillBytes(make([]byte, 16))
		text := appendDecimal(nil, parquet.FixedLenByteArrayValue(stored), int32(scale))
		got, _ := new(big.Rat).SetString(string(text))
		if !jsontext.Value(text).IsValid() || got.Cmp(new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(scale), nil))) != 0 {
			t.Fatalf("%v at scale %d is %s", n, scale, text)
		}
	}
}
