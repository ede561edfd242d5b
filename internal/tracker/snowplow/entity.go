package snowplow

import (
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// The vendors of Snowplow's own schemas.
const (
	coreVendor   = "com.snowplowanalytics.snowplow"
	shopVendor   = "com.snowplowanalytics.snowplow.ecommerce"
	mobileVendor = "com.snowplowanalytics.mobile"
)

// ownContext is the kind of entity whose members go straight into a call's context. It carries what the protocol
// has no field for, such as consent categories and a visitor token.
const ownContext = "usher/context"

// toRawURL converts any base64 to one dialect. Trackers differ in alphabet and padding.
var toRawURL = strings.NewReplacer("+", "-", "/", "_", "=", "")

// described is a self-describing event or an entity.
type described struct {
	schema string // iglu:VENDOR/NAME/FORMAT/VERSION
	kind   string // VENDOR/NAME
	name   string
	data   object
}

// describe reads a value with a schema and data from a field.
func describe(value any, field string) (described, *membership.Rejection) {
	members, _ := value.(object)
	schema := textOf(members["schema"])
	path, isIglu := strings.CutPrefix(schema, "iglu:")
	parts := strings.SplitN(path, "/", 5)
	if !isIglu || len(parts) != 4 || slices.Contains(parts, "") {
		return described{}, invalid("%s has the schema %.100q, which is not iglu:VENDOR/NAME/FORMAT/VERSION", field, schema)
	}
	data, isObject := members["data"].(object)
	if !isObject && members["data"] != nil {
		data = object{"value": members["data"]}
	}
	return described{schema: schema, kind: parts[0] + "/" + parts[1], name: parts[1], data: data}, nil
}

// embedded returns the data of the JSON document that an event has in one field as text, or in another in base64.
// It also returns the name of that field, or "" if the event has neither.
func (e *event) embedded(plain, encoded string) (data any, field string, why *membership.Rejection) {
	var text []byte
	switch {
	case e.text(encoded) != "":
		decoded, err := base64.RawURLEncoding.DecodeString(toRawURL.Replace(e.text(encoded)))
		if err != nil {
			return nil, "", invalid("%s is not base64", encoded)
		}
		text, field = decoded, encoded
	case e.text(plain) != "":
		text, field = []byte(e.text(plain)), plain
	default:
		return nil, "", nil
	}
	document, err := e.decode(text)
	if err != nil {
		return nil, "", invalid("%s is not a JSON object", field)
	}
	return document["data"], field, nil
}

func (e *event) readEntities() *membership.Rejection {
	content, field, why := e.embedded("co", "cx")
	if why != nil || field == "" {
		return why
	}
	list, isList := content.([]any)
	if !isList {
		return invalid(`%s has no "data" array of entities`, field)
	}
	for _, value := range list {
		entity, why := describe(value, field)
		if why != nil {
			return why
		}
		e.entities = append(e.entities, entity)
	}
	return nil
}

// entity returns the data of the first entity of a kind, or nil.
func (e *event) entity(kind string) object {
	for _, entity := range e.entities {
		if entity.kind == kind {
			return entity.data
		}
	}
	return nil
}

// take removes the entities of a kind, and returns their data.
func (e *event) take(kind string) []object {
	var taken []object
	e.entities = slices.DeleteFunc(e.entities, func(entity described) bool {
		if entity.kind == kind {
			taken = append(taken, entity.data)
		}
		return entity.kind == kind
	})
	return taken
}

// entitiesByName returns each entity's data under its name. Several of one name become a list.
func (e *event) entitiesByName() object {
	lists := make(map[string][]object)
	for _, entity := range e.entities {
		lists[entity.name] = append(lists[entity.name], entity.data)
	}
	byName := make(object, len(lists))
	for name, list := range lists {
		byName[name] = list
		if len(list) == 1 {
			byName[name] = list[0]
		}
	}
	return byName
}

// textOf returns a string, or a number as it was written. It returns "" for other values.
func textOf(value any) string {
	if n, ok := value.(number); ok {
		return n.String()
	}
	text, _ := value.(string)
	return text
}

// present removes the members that are null, empty text or an empty object, and returns o.
func present(o object) object {
	maps.DeleteFunc(o, func(_ string, value any) bool {
		members, isObject := value.(object)
		return value == nil || value == "" || (isObject && len(members) == 0)
	})
	return o
}
