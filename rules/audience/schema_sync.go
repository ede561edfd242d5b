package audience

import "maps"

// schemaSync describes the stored syncs that share files with definitions. Package
// internal/source/traitsync reads them, and tests that the two agree.
func schemaSync() schema {
	text := func(description string) schema { return schema{"type": "string", "description": description} }
	renamed := schema{"type": "object", "minProperties": 1, "maxProperties": 1}
	table := schema{
		"connection": text("A name from --sync-connection of usher serve, or a stored one as ${secret:NAME}."),
		"directory":  text("A name from --sync-directory of usher serve."),
		"path":       text("A file or folder inside the directory, or below the S3 prefix."),
		"table":      text("The database's table."),
		"query":      text("A SELECT statement in place of a table."),
		"key":        text("The column that holds the user id."),
		"columns":    schema{"type": "array", "items": schema{"anyOf": []any{schema{"type": "string"}, renamed}}, "description": "Names, or {trait: column}. Default: all."},
		"types":      schema{"type": "object", "description": "Declared types, by column."},
		"format":     text("The files' format. Default: detected."),
		"encoding":   text("The files' text encoding. Default: detected."),
		"sheet":      text("The worksheet of an .xlsx file. Default: the first visible one."),
	}
	newest := schema{
		"rows": schema{"type": "integer", "minimum": 1, "description": "How many rows each user keeps."},
		"by":   text("A synced column of the list, with a date or a whole number."),
	}
	listFields := maps.Clone(table)
	listFields["newest"] = schema{"type": "object", "required": []string{"rows", "by"}, "additionalProperties": false, "properties": newest}
	list := schema{"type": "object", "required": []string{"key"}, "additionalProperties": false, "properties": listFields}
	fields := schema{
		"sync":         schema{"type": "string", "pattern": `^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`, "description": "The sync's name."},
		"description":  text("For people; it has no effect."),
		"entity":       schemaEntityName("The entity that the rows describe; key is then its id. Default: users."),
		"model":        schemaEntityName("The model that the sync loads; key is then the id of its rows."),
		"owner":        schemaDescribed(schemaRef("text"), "The column with the user id of each entity's owner."),
		"lists":        schema{"type": "object", "additionalProperties": list, "description": "Tables with several rows per user, by trait."},
		"cursor":       text("A column that grows when its row changes."),
		"overlap":      schema{"anyOf": []any{schemaRef("duration"), schema{"type": "integer", "minimum": 0}}},
		"full_every":   text("With a cursor, how often all rows are read. Default: 1d."),
		"removed":      schema{"enum": []string{"keep", "unset"}, "description": "What happens to the traits of a deleted row."},
		"every":        text("A duration or a cron expression. Default: only on request."),
		"idle_timeout": text("How long a source may send no row before the run fails. Default: 15m."),
	}
	maps.Copy(fields, table)
	return schema{"type": "object", "required": []string{"sync", "key"}, "additionalProperties": false, "properties": fields}
}
