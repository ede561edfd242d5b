package audience

import "testing"

func TestArithmeticPath(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"price * quantity":          "properties.price * properties.quantity",
		"price*2":                   "properties.price*2.0",
		"(total - cart.tax) / 1.19": "(properties.total - properties.cart.tax) / 1.19",
		"properties.a + traits.b":   "properties.a + traits.b",
		"-quantity":                 "-properties.quantity",
		"unit-price":                "",
		"km/h":                      "",
		"c++":                       "",
		"Order total - net":         "",
		"price":                     "",
	} {
		if got, ok := arithmeticPath(path); got != want || ok != (want != "") {
			t.Errorf("%q: got %q, %v, want %q", path, got, ok, want)
		}
	}
}
