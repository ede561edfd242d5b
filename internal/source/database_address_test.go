package source

import (
	"strings"
	"testing"
)

func TestInvalidAddressHidesItsPassword(t *testing.T) {
	t.Parallel()
	for _, from := range []string{
		"postgres://shop:hunter2#x@127.0.0.1/shop",
		"postgres://shop:hunter2/x@127.0.0.1/shop",
		"postgres://shop:1/hunter2@127.0.0.1/shop",
		"postgres://127.0.0.1/shop?password=hunter2&sslmode=sometimes",
		"host=127.0.0.1 password=hunter2 port=none",
		"host=127.0.0.1 password='hunter2",
		"Host=127.0.0.1;Password=hunter2",
		"host=127.0.0.1;password=hunter2",
		"shop:hunter2@tcp(127.0.0.1)/shop",
		"mysql://shop:hunter2@127.0.0.1/shop?ssl-mode=sometimes",
	} {
		_, err := Table{From: from, Name: "c", Key: "id"}.Read(t.Context(), func(Row) error { return nil })
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the password", from, err)
		}
	}
	if (Table{From: "exports/user=1/part.csv"}).Database() {
		t.Error("a partitioned folder is taken for a database")
	}
}
