package routes

import (
	"net/http"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

func TestReadModels(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t, func(c *node.Config) { c.Kinds = control.Kinds{traitsync.Resource()} })
	m := &manager{t, i.Node, New(Config{Node: i.Node}), auth.Edit}
	m.expect("GET /v1/models", nil, http.StatusOK, `{"models":[]}`)
	m.expect("POST /v1/definitions", fields{"text": "{model: product, id: sku}", "wait": true}, http.StatusOK, `"kind":"model"`)
	m.expect("GET /v1/definitions", nil, http.StatusOK, `"key":"model:product","kind":"model"`)
	m.expect("GET /v1/definitions/model:product", nil, http.StatusOK, `"definition":{"id":["sku"],"model":"product"}`)
	m.expect("GET /v1/models/product", nil, http.StatusOK, `"columns":[],"rows":0`, `"properties":[],"matches":[]`, "!loadedAt")

	rows := new(model.Table).With([]model.Change{{ID: "7", Row: `{"brand":"Acme","n":9007199254740993}`}, {ID: "a/b", Row: `{"brand":"Acme"}`}})
	_, err := i.Node.Conn().Definitions().StoreLoad(t.Context(), model.Load{Model: "product", Table: rows, Columns: []string{"brand", "n"}})
	testutil.Must(t, err)
	for _, sku := range []any{7, "007"} {
		testutil.Must(t, i.Client.Publish(t.Context(), usher.Event{Event: "Viewed", UserID: "u", Properties: map[string]any{"sku": sku}}))
	}
	m.expect("GET /v1/models", nil, http.StatusOK, `"name":"product","ids":["sku"],"columns":["brand","n"],"rows":2,`, "loadedAt", `!"sync"`)
	m.expect("GET /v1/models/product", nil, http.StatusOK, `"sampled":2`, `"values":[{"value":"Acme","share":1}]`,
		`"matches":[{"path":"sku","events":2,"unmatched":1,"example":"007","rowExample":"7","eventNames":["Viewed"]}]`)
	m.expect("GET /v1/models/product/rows/7", nil, http.StatusOK, `"row":{"brand":"Acme","n":9007199254740993}`)
	m.expect("GET /v1/models/product/rows/a%2Fb", nil, http.StatusOK, `"id":"a/b"`)
	m.expect("GET /v1/models/product/rows/007", nil, http.StatusNotFound, "not_found")
	m.expect("DELETE /v1/definitions/model:product", nil, http.StatusOK)
	m.expect("GET /v1/models/product", nil, http.StatusNotFound, "not_found")
}
