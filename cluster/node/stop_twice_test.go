package node

import "testing"

func TestStopTwice(t *testing.T) {
	t.Parallel()
	n := startForTest(t, nil)
	for range 2 {
		if err := n.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
