package logfilter

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/FastFilter/xorfilter"
	"github.com/minio/highwayhash"
)

// A stored filter has the three numbers of its [Identity] (8 bytes each, little-endian), a 16-bit binary fuse filter of
// the keyed hashes of its terms, and a signature of all that.
const (
	identitySize  = 24
	signatureSize = highwayhash.Size128
	// format must rise with any change of the terms or the encoding, also one inside the libraries.
	format = 1
)

// Codec encodes and decodes the filters of one log. Without its secret, a filter reveals no key and cannot be forged.
type Codec struct {
	hashing, signing []byte // keys
}

// NewCodec returns the codec of a partition's log. It decodes no filter of another partition or secret, nor one of
// another evaluation version, which may read other keys from the same messages.
func NewCodec(secret []byte, partition, evaluation int) Codec {
	derive := func(purpose string) []byte {
		mac := hmac.New(sha256.New, secret)
		fmt.Fprintf(mac, "log filter %d: %s, partition %d, evaluation %d", format, purpose, partition, evaluation)
		return mac.Sum(nil)
	}
	return Codec{hashing: derive("hashing"), signing: derive("signing")}
}

// Hashes returns the distinct keyed hashes of some terms.
func (c Codec) Hashes(terms []Term) []uint64 {
	distinct := slices.Clone(terms)
	slices.Sort(distinct)
	distinct = slices.Compact(distinct)
	hashes := make([]uint64, len(distinct))
	var text [8]byte
	for i, term := range distinct {
		binary.LittleEndian.PutUint64(text[:], uint64(term))
		hashes[i] = highwayhash.Sum64(text[:], c.hashing)
	}
	return hashes
}

// Encode builds a range's filter.
func (c Codec) Encode(r *Range) ([]byte, error) {
	set, err := xorfilter.NewBinaryFuse[uint16](c.Hashes(r.Terms))
	if err != nil {
		return nil, err
	}
	head := binary.LittleEndian.AppendUint64(nil, r.Number)
	head = binary.LittleEndian.AppendUint64(head, uint64(r.End))
	head = binary.LittleEndian.AppendUint64(head, uint64(r.PreviousEnd))
	out := bytes.NewBuffer(head)
	if err := set.Save(out); err != nil {
		return nil, err
	}
	signature := highwayhash.Sum128(out.Bytes(), c.signing)
	return append(out.Bytes(), signature[:]...), nil
}

// Verdict is what a filter says about a search.
type Verdict struct {
	Identity
	Match bool // the range may hold one of the terms
}

// Test looks up the result of [Codec.Hashes] in a stored filter. It returns false if the codec did not encode the data.
func (c Codec) Test(data []byte, hashes []uint64) (Verdict, bool) {
	end := len(data) - signatureSize
	if end < identitySize {
		return Verdict{}, false
	}
	if signature := highwayhash.Sum128(data[:end], c.signing); !hmac.Equal(signature[:], data[end:]) {
		return Verdict{}, false
	}
	set, err := xorfilter.LoadBinaryFuse[uint16](bytes.NewReader(data[identitySize:end]))
	if err != nil {
		return Verdict{}, false
	}
	id := Identity{
		Number:      binary.LittleEndian.Uint64(data),
		End:         int64(binary.LittleEndian.Uint64(data[8:])),
		PreviousEnd: int64(binary.LittleEndian.Uint64(data[16:])),
	}
	return Verdict{Identity: id, Match: slices.ContainsFunc(hashes, set.Contains)}, true
}
