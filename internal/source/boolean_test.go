package source

import (
	"strings"
	"testing"
)

// readColumn returns the objects and the warnings of a table with one column besides its key.
func readColumn(t *testing.T, cells string, types map[string]string) (objects string, warnings []string) {
	t.Helper()
	text := "id;opted_out\nu;" + strings.ReplaceAll(cells, " ", "\nu;") + "\n"
	table := Table{From: "-", Format: "csv", Stdin: strings.NewReader(text), Key: "id", Types: types}
	table.Warn = func(message string) { warnings = append(warnings, message) }
	_, err := table.Read(t.Context(), func(row Row) error {
		objects += string(row.Object)
		return row.Bad
	})
	if err != nil {
		t.Fatalf("%s: %v", cells, err)
	}
	return objects, warnings
}

func TestBooleanWordsAreReportedAndCanBeDeclared(t *testing.T) {
	t.Parallel()
	for _, cells := range []string{"FALSCH WAHR", "FAUX VRAI", "FALSO VERDADERO", "ЛОЖЬ ИСТИНА", "YANLIŞ DOĞRU", "nein ja", "false yes", "no TRUE"} {
		if _, warnings := readColumn(t, cells, nil); len(warnings) != 1 || !strings.Contains(warnings[0], "opted_out=boolean") {
			t.Errorf("%s: got %q, want one warning that names the type", cells, warnings)
		}
		const want = `{"opted_out":false}{"opted_out":true}`
		if got, warnings := readColumn(t, cells, map[string]string{"opted_out": typeBoolean}); got != want || warnings != nil {
			t.Errorf("%s as booleans: got %s and %q, want %s", cells, got, warnings, want)
		}
	}
	for _, cells := range []string{"true FALSE 1", "en ja", "Sand Stone", "F"} {
		if _, warnings := readColumn(t, cells, nil); warnings != nil {
			t.Errorf("%s: got %q, want no warning", cells, warnings)
		}
	}
}

func TestLanguageCodeIsNoBoolean(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"id;language\nu;ja\n":     0,
		"id;ui_lang\nu;no\n":      0,
		"id;opted_out\nu;ja\n":    1,
		"id;language_ok\nu;yes\n": 1,
	} {
		var warnings []string
		table := Table{From: "-", Format: "csv", Stdin: strings.NewReader(text), Key: "id"}
		table.Warn = func(message string) { warnings = append(warnings, message) }
		if _, err := table.Read(t.Context(), func(row Row) error { return row.Bad }); err != nil || len(warnings) != want {
			t.Errorf("%q: got %v and %q, want %d warnings", text, err, warnings, want)
		}
	}
}
