package nodeconfig

import (
	"reflect"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
)

func TestInvalidOptions(t *testing.T) {
	t.Parallel()
	for want, o := range map[string]Options{
		"absent.yaml":                {Paths: []string{"testdata/absent.yaml"}},
		"bad.yaml":                   {Files: map[string][]byte{"bad.yaml": []byte("audience: a\n")}},
		"DestinationSecrets[0]":      {DestinationSecrets: []string{"hunter2"}},
		"DestinationAllowPrivate[0]": {DestinationAllowPrivate: []string{""}},
		"SyncConnections[0]":         {SyncConnections: []string{"shop=postgres://ann:hunter2@db.example"}},
		"SyncDirectories[1]":         {SyncDirectories: []string{"a=testdata", "b"}},
	} {
		var c node.Config
		if err := o.Apply(&c); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want an error that names %s and no secret", err, want)
		}
		if !reflect.ValueOf(c).IsZero() {
			t.Errorf("%s: the configuration changed to %+v", want, c)
		}
	}
}

// Empty documents would replace Config.Audiences, and with Prune delete every audience.
func TestNoDefinitions(t *testing.T) {
	t.Parallel()
	var c node.Config
	if err := (Options{}).Apply(&c); err != nil || c.Documents != nil || len(c.Kinds) == 0 {
		t.Errorf("got %+v, %v, want kinds and no documents", c, err)
	}
}
