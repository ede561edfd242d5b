package bus

import (
	"encoding/json"
	"reflect"
	"testing"
)

// TestRecordFormats pins the records that last for an installation's life. To change one, keep reading these
// examples and add another: builds of every evaluation version read them before they know the installation's
// version.
func TestRecordFormats(t *testing.T) {
	t.Parallel()
	for _, f := range []struct {
		stored string
		as     any
	}{
		{`{"revision":1,"digest":"d","initial":23,"evaluation":23,"legacyEnds":[{"seq":2,"time":3}],"wholeEnds":[{"seq":4,"time":5}]}`, &headRecord{}},
		{`{"revision":1,"evaluation":7,"digest":"d","audiences":[{"key":"a","version":2,"digest":"e"}],"placeholders":["guest"],"forgetAnonymous":6,"forgetBlank":4,"channels":[{"name":"sms","address":"phone","consent":"texts","region":"US"}],"models":[{"name":"product","columns":["id"],"version":1,"rows":2,"bytes":30,"loadedAt":"2027-01-01T00:00:00Z","load":"1-2-A"}],"interim":{"follows":2,"pending":3},"parts":["p"],"then":{"revision":2},"sessions":{"since":60008,"groups":"AB","oldest":8},"previous":4,"edit":5,"news":true}`, &manifestRecord{}},
		{`{"partitions":4,"idle":1,"forgetKeys":2,"forgetAnonymous":6,"forgetBlank":4,"noActivity":["Tab *"],"noActivityBefore":[{"until":8},{"until":9,"names":["Ping"]}],"linkCalls":true,"replicas":3,"logBytesMax":5,"storageBytesMax":7,"snapshotShards":4}`, &Installation{}},
		{`{"partitions":4,"idle":1,"forgetKeys":2,"forgetAnonymous":6,"forgetBlank":4,"noActivity":["Tab *"],"noActivityBefore":[{"until":8},{"until":9,"names":["Ping"]}],"linkCalls":true,"replicas":3,"logBytesMax":5,"storageBytesMax":7,"snapshotShards":4,"checked":true}`, &installationRecord{}},
	} {
		if err := json.Unmarshal([]byte(f.stored), f.as); err != nil {
			t.Errorf("%T: %v", f.as, err)
		}
		if again, err := json.Marshal(f.as); err != nil || string(again) != f.stored {
			t.Errorf("%T is written as %s, %v, want %s", f.as, again, err, f.stored)
		}
		filled(t, reflect.ValueOf(f.as).Elem())
	}
}

func TestOlderHeadsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	for _, stored := range []string{
		`{"revision":1,"digest":"d","evaluation":7}`,
		`{"revision":1,"digest":"d","evaluation":21,"legacyEnds":[{"seq":2,"time":3}],"wholeEnds":[{"seq":4,"time":5}]}`,
	} {
		var head headRecord
		if err := json.Unmarshal([]byte(stored), &head); err != nil {
			t.Fatal(err)
		}
		if again, err := json.Marshal(head); string(again) != stored {
			t.Errorf("got %s, %v, want %s", again, err, stored)
		}
	}
}

// filled checks that every stored field has a value in the example.
func filled(t *testing.T, v reflect.Value) {
	t.Helper()
	for i := range v.NumField() {
		field := v.Type().Field(i)
		switch {
		case field.Anonymous:
			filled(t, v.Field(i))
		case field.IsExported() && field.Tag.Get("json") != "-" && v.Field(i).IsZero():
			t.Errorf("%s.%s is not in the example", v.Type(), field.Name)
		}
	}
}
