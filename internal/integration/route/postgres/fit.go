package postgres

import (
	"slices"
)

// A fit says how well a column's type holds the values of a layout. Its text follows the name of the type.
type fit string

const (
	takesAll  fit = "takes every value"
	takesSome fit = "refuses some values"
	rounds    fit = "rounds or cuts values without an error"
	takesNone fit = "cannot hold its values"
)

// The categories of types in pg_type.
const (
	booleanCategory = "B"
	timeCategory    = "D"
	numberCategory  = "N"
)

// shortest is how many characters every value of a column has at least.
var shortest = map[string]int{"time": len("2026-01-01T00:00:00Z"), "id": 22, "retain": len("true")}

// longest is how many characters a column's values have at most, if there is such a number.
var longest = map[string]int{"time": len("2026-01-01T00:00:00.000000Z"), "id": 64, "retain": len("false"), "qos": 1, "nanos": 3, "digits": 20}

// fitOf judges the type of a column. An unknown type is assumed to accept some values: only PostgreSQL can tell which.
func (w *writer) fitOf(column string, t baseType) fit {
	switch {
	case len(w.config.Columns) > 0, t.name == "bytea": // columns that the user has named get the user's values
		return takesAll
	case t.name == "name", t.name == "char": // PostgreSQL's internal types, of 63 bytes and of one
		return rounds
	case t.isText:
		return t.fitOfText(column)
	}
	switch column {
	case "time":
		return t.fitOfTime()
	case "id":
		return t.fitAmong("uuid")
	case "topic":
		return t.fitAmong()
	case "retain":
		return t.fitAmong("bool", "json", "jsonb")
	case "properties":
		return t.fitOfJSON()
	case "payload":
		if t.roundsNumbers() || t.name == "float8" {
			return rounds
		}
		return t.fitOfJSON()
	case "value", "digits", "qos", "nanos":
		return t.fitOfNumber(column)
	}
	return takesSome
}

func (t baseType) fitOfText(column string) fit {
	most, bounded := longest[column]
	switch {
	case t.length == 0, bounded && t.length >= most:
		return takesAll
	case t.length < shortest[column]:
		return takesNone
	}
	return takesSome
}

func (t baseType) fitOfTime() fit {
	const milliseconds = 3 // digits
	isTimestamp := t.name == "timestamptz" || t.name == "timestamp"
	switch {
	case isTimestamp && (t.modifier < 0 || t.modifier >= milliseconds):
		return takesAll
	case isTimestamp, t.name == "date":
		return rounds
	}
	return t.fitAmong()
}

// fitAmong is for values that, among the usual types other than texts, only the named types accept.
func (t baseType) fitAmong(names ...string) fit {
	switch {
	case slices.Contains(names, t.name):
		return takesAll
	case t.isJSON(), t.name == "uuid", slices.Contains([]string{booleanCategory, timeCategory, numberCategory}, t.category):
		return takesNone
	}
	return takesSome
}

func (t baseType) fitOfJSON() fit {
	if t.isJSON() {
		return takesAll
	}
	return takesSome
}

func (t baseType) fitOfNumber(column string) fit {
	isSmall := column == "qos" || column == "nanos"
	switch {
	case t.isJSON(), t.name == "numeric" && t.modifier < 0, isSmall && t.category == numberCategory:
		return takesAll
	case t.name == "float8" && column == "value":
		return takesAll
	case t.roundsNumbers(), t.name == "float8":
		return rounds
	case column != "digits" && (t.category == timeCategory || t.name == "uuid"): // digits is mostly NULL
		return takesNone
	}
	return takesSome
}

func (t baseType) isJSON() bool { return t.name == "json" || t.name == "jsonb" }

// roundsNumbers reports whether a type has fewer digits than double precision. Integers refuse a fraction instead.
func (t baseType) roundsNumbers() bool {
	return t.name == "float4" || t.name == "money" || t.name == "numeric" && t.modifier >= 0
}
