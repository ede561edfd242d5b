package console

import (
	_ "embed" // recipes.json
	"encoding/json"
	"net/http"
)

// recipes are those of docs/audiences.md, without their tests: TestRecipes writes them.
//
//go:embed recipes.json
var recipes []byte

// recipe is a template for a new audience.
type recipe struct {
	Name string `json:"name"`
	YAML string `json:"yaml"`
}

func cookbook(*http.Request) (any, error) { return json.RawMessage(recipes), nil }
