package parquet

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// appendScalar appends a stored value as its logical or converted type means it.
func (f *field) appendScalar(to []byte, v parquet.Value) []byte {
	if decimal, ok := f.LogicalType.Value.(*format.DecimalType); ok {
		return appendDecimal(to, v, decimal.Scale)
	}
	if f.converted(deprecated.Decimal) {
		return appendDecimal(to, v, f.Scale.V)
	}
	switch v.Kind() {
	case parquet.Boolean:
		return strconv.AppendBool(to, v.Boolean())
	case parquet.Int32:
		return f.appendInteger(to, int64(v.Int32()), uint64(v.Uint32()))
	case parquet.Int64:
		return f.appendInteger(to, v.Int64(), v.Uint64())
	case parquet.Int96: // an instant, as Spark and Impala write it
		const unixEpoch = 2440588 // its Julian day
		n := v.Int96()
		return jsonvalue.AppendTime(to, time.Unix((int64(n[2])-unixEpoch)*86400, int64(n[1])<<32|int64(n[0])))
	case parquet.Float:
		return jsonvalue.AppendFloat(to, v.Float())
	case parquet.Double:
		return jsonvalue.AppendFloat(to, v.Double())
	case parquet.ByteArray, parquet.FixedLenByteArray:
		return f.appendBytes(to, v.ByteArray())
	default:
		return jsonvalue.AppendNull(to)
	}
}

// inexact reports whether a floating-point value is too large to tell whole numbers apart.
func (f *field) inexact(number []byte) bool {
	if f.Type.V != format.Float && f.Type.V != format.Double {
		return false
	}
	n, _ := strconv.ParseFloat(string(number), 64) // AppendFloat wrote it
	if f.Type.V == format.Float {
		return math.Abs(n) >= 1<<24
	}
	return math.Abs(n) >= 1<<53
}

func unitOf(unit format.TimeUnit) time.Duration {
	switch unit.Value.(type) {
	case *format.MilliSeconds:
		return time.Millisecond
	case *format.MicroSeconds:
		return time.Microsecond
	default:
		return time.Nanosecond
	}
}

func instantOf(n int64, unit time.Duration) time.Time {
	perSecond := int64(time.Second / unit)
	return time.Unix(n/perSecond, n%perSecond*int64(unit)).UTC()
}

func (f *field) appendInteger(to []byte, n int64, unsigned uint64) []byte {
	isDate := f.converted(deprecated.Date)
	isUnsigned := f.converted(deprecated.Uint8, deprecated.Uint16, deprecated.Uint32, deprecated.Uint64)
	switch kind := f.LogicalType.Value.(type) {
	case *format.TimestampType:
		return jsonvalue.AppendTime(to, instantOf(n, unitOf(kind.Unit)))
	case *format.TimeType:
		return jsonvalue.AppendFormatted(to, instantOf(n, unitOf(kind.Unit)), jsonvalue.TimeOfDay)
	case *format.DateType:
		isDate = true
	case *format.IntType:
		isUnsigned = !kind.IsSigned
	}
	unit := time.Microsecond
	if f.converted(deprecated.TimestampMillis, deprecated.TimeMillis) {
		unit = time.Millisecond
	}
	switch {
	case isDate:
		return jsonvalue.AppendFormatted(to, time.Unix(n*86400, 0).UTC(), time.DateOnly)
	case isUnsigned:
		return strconv.AppendUint(to, unsigned, 10)
	case f.converted(deprecated.TimestampMillis, deprecated.TimestampMicros):
		return jsonvalue.AppendTime(to, instantOf(n, unit))
	case f.converted(deprecated.TimeMillis, deprecated.TimeMicros):
		return jsonvalue.AppendFormatted(to, instantOf(n, unit), jsonvalue.TimeOfDay)
	default:
		return strconv.AppendInt(to, n, 10)
	}
}

func (f *field) appendBytes(to, data []byte) []byte {
	isJSON := f.converted(deprecated.Json)
	switch f.LogicalType.Value.(type) {
	case *format.UUIDType:
		if id, err := uuid.FromBytes(data); err == nil {
			return jsonvalue.AppendText(to, []byte(id.String()))
		}
	case *format.Float16Type:
		return jsonvalue.AppendFloat(to, halfFloat(binary.LittleEndian.Uint16(data)))
	case *format.JsonType:
		isJSON = true
	}
	if isJSON {
		value := jsontext.Value(bytes.Clone(data))
		if value.Format(jsontext.ReorderRawObjects(true), jsontext.CanonicalizeRawFloats(true)) == nil {
			return append(to, value...)
		}
	}
	if f.Type.V == format.FixedLenByteArray && bytes.ContainsFunc(data, source.IsControl) {
		return append(hex.AppendEncode(append(to, '"'), data), '"')
	}
	return jsonvalue.AppendText(to, data)
}

func halfFloat(bits uint16) float64 {
	sign := 1 - 2*float64(bits>>15)
	exp := int(bits >> 10 & 0x1f)
	fraction := float64(bits & 0x3ff)
	switch exp {
	case 0:
		return sign * math.Ldexp(fraction, -24)
	case 0x1f:
		return math.NaN()
	default:
		return sign * math.Ldexp(1024+fraction, exp-25)
	}
}

// scaleMax is the scale of the widest decimal that writers use.
const scaleMax = 76

// appendDecimal appends every digit of a decimal, without trailing zeros.
func appendDecimal(to []byte, v parquet.Value, scale int32) []byte {
	var n big.Int
	switch v.Kind() {
	case parquet.Int32:
		n.SetInt64(int64(v.Int32()))
	case parquet.Int64:
		n.SetInt64(v.Int64())
	default: // big-endian two's complement
		data := v.ByteArray()
		n.SetBytes(data)
		if len(data) > 0 && data[0] >= 0x80 {
			n.Sub(&n, new(big.Int).Lsh(big.NewInt(1), 8*uint(len(data))))
		}
	}
	if scale < 0 || scale > scaleMax {
		return strconv.AppendInt(append(n.Append(to, 10), 'e'), -int64(scale), 10)
	}
	if n.Sign() < 0 {
		to = append(to, '-')
	}
	digits := n.Abs(&n).String()
	digits = strings.Repeat("0", max(0, int(scale)+1-len(digits))) + digits
	point := len(digits) - int(scale)
	to = append(to, digits[:point]...)
	if fraction := strings.TrimRight(digits[point:], "0"); fraction != "" {
		to = append(append(to, '.'), fraction...)
	}
	return to
}
