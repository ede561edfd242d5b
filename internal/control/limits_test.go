package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

// withLists returns an audience whose expression has n lists of some depth.
func withLists(key string, n, depth int) string {
	list := strings.Repeat("[", depth) + "1" + strings.Repeat("]", depth)
	return fmt.Sprintf("audience: %s\nwhen: {event: A, where: \"event == '%[1]s' && size(%s) > 0\"}\n", key, list+strings.Repeat("+"+list, n-1))
}

func TestStoredDefinitionBeyondALimitAppliesOnlyUnchanged(t *testing.T) {
	t.Parallel()
	const limit = "33 levels deep"
	f, deep := install(t), withLists("deep", 1, 33)
	stored, err := audience.Parse("", []byte(deep))
	testutil.Must(t, err)
	_, err = f.conn.Definitions().Apply(t.Context(), stored, bus.ApplyOptions{})
	testutil.Must(t, err)
	request := func(text string) *Request {
		d, err := f.kinds.ParseChange(map[string][]byte{"a.yaml": []byte(text)})
		testutil.Must(t, err)
		return &Request{Documents: d}
	}

	folder := deep + "---\n" + buyers
	f.expect(request(folder), "buyers added 1", "deep unchanged 1")
	if got := request(folder).Documents.Warnings(audience.SessionIdle).Error(); !strings.Contains(got, limit) {
		t.Errorf("got the warnings %q, want %q", got, limit)
	}
	_, err = ParseDrafts(t.Context(), f.conn, folder)
	testutil.Must(t, err)

	for _, text := range []string{withLists("deep", 2, 33), strings.Replace(deep, "deep", "copy", 1)} {
		if _, err := f.Apply(t.Context(), ann(), request(text)); err == nil || !strings.Contains(err.Error(), limit) {
			t.Errorf("apply: got %v, want %q", err, limit)
		}
		if _, err := ParseDrafts(t.Context(), f.conn, text); err == nil || !strings.Contains(err.Error(), limit) {
			t.Errorf("preview: got %v, want %q", err, limit)
		}
	}
}

func TestFilesShareOneBudgetForExpressions(t *testing.T) {
	t.Parallel()
	kinds, want := Kinds{hookKind()}, celfunc.ErrBudget.Error()
	if _, err := kinds.Parse(map[string][]byte{"a": []byte(withLists("a", 30, 31))}); err != nil {
		t.Errorf("one file: got %v, want no error", err)
	}
	definitions, hooks := map[string][]byte{}, map[string][]byte{}
	for _, key := range strings.Split("abcdefgh", "") {
		definitions[key] = []byte(withLists(key, 30, 31))
		hooks[key] = fmt.Appendf(nil, "{hook: %s, formula: '[%s]'}", key, strings.Repeat("[]+[],", 600))
	}
	for name, files := range map[string]map[string][]byte{"definitions": definitions, "resources": hooks} {
		if _, err := kinds.Parse(files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %.300v, want %q", name, err, want)
		}
	}
}

func TestOrdinaryFormulasFitTheBudget(t *testing.T) {
	t.Parallel()
	const formula = "rows.filter(r, r.n > 0.0).sortBy(r, r.n).map(r, {'sku': r.sku, 'n': [r.n]}).reverse().slice(0, 3)"
	var budget celfunc.Budget
	for i := range 10 * audience.AudiencesMax {
		if err := budget.Formula(formula); err != nil {
			t.Fatalf("formula %d: got %v, want no error", i, err)
		}
	}
}
