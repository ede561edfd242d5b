package routes

import (
	"flag"
	"os"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/openapi.yaml")

func TestOpenAPI(t *testing.T) {
	t.Parallel()
	const published = "../../../docs/openapi.yaml"
	doc := New(Config{}).OpenAPI()
	DescribeGateway(doc)
	got, err := doc.YAML()
	if err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		if err := os.WriteFile(published, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(published)
	if err != nil || string(got) != string(want) {
		t.Errorf("%s is out of date (%v): go test ./internal/server/routes -run TestOpenAPI -rewrite", published, err)
	}
}
