package jsclient

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestAcknowledgementsAreReadAsJSON(t *testing.T) {
	t.Parallel()
	for ack, plain := range map[string]bool{
		`{"stream":"TRANSITIONS","seq":18446744073709551615}`:              true,
		`{"stream":"LOG_1","domain":"hub","seq":7}`:                        true,
		`{"stream":"LOG_1","seq":7,"duplicate": true}`:                     false,
		`{"stream":"LOG_1","seq":18446744073709551616}`:                    false,
		`{"stream":"LOG_1","seq":}`:                                        false,
		`{"stream":"LOG_1","seq":7`:                                        false,
		`{"stream":"A\u0042","seq":7}`:                                     false,
		`{"stream":"LOG_1","seq":0,"error":{"code":400,"err_code":10071}}`: false,
		`{"error":{"code":400,"err_code":10071},"stream":"LOG_1","seq":0}`: false,
	} {
		if _, ok := parsePlainAck([]byte(ack)); ok != plain {
			t.Errorf("%s: plain is %t, want %t", ack, ok, plain)
		}
		var want Ack
		wantErr := json.Unmarshal([]byte(ack), &want)
		if got, err := ParseAck([]byte(ack)); (err != nil) != (wantErr != nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v, %v", ack, got, err, want, wantErr)
		}
	}
}
