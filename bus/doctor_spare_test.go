package bus

import "testing"

func TestDoctorNotesNodesWithoutAPartition(t *testing.T) {
	t.Parallel()
	var e examination
	e.spareNodes(4, 4)
	if len(e.findings) > 0 {
		t.Fatalf("a node for each partition: got %+v, want no finding", e.findings)
	}
	e.spareNodes(5, 4)
	if len(e.findings) != 1 || e.findings[0].Severity != Note {
		t.Errorf("one node more: got %+v, want a note", e.findings)
	}
}
