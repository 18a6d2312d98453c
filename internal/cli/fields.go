package cli

import (
	"reflect"

	"github.com/spf13/cobra"
)

// This file turns flags into the fields of requests. The client leaves out a nil pointer and
// a nil slice, and sends a pointer to zero and an empty slice.

// pageFlags binds --limit and --after to the fields of a query.
func pageFlags(c *cobra.Command, limit *int64, after *string) {
	c.Flags().Int64Var(limit, "limit", 100, "show at most this many, 1 to 1000")
	c.Flags().StringVar(after, "after", "", "continue after the previous page")
}

// ifGiven returns the value of a flag that was given, and otherwise nil.
func ifGiven[T any](c *cobra.Command, flag string, value T) *T {
	if !c.Flags().Changed(flag) {
		return nil
	}
	return &value
}

// unlessZero returns nil for a zero value.
func unlessZero[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

// unlessEmpty returns nil for an empty slice.
func unlessEmpty[T any](values []T) []T {
	if len(values) == 0 {
		return nil
	}
	return values
}

// valueOf returns the zero value for nil.
func valueOf[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// isZero reports whether no field of a struct is set. Structs with slices cannot be compared with ==.
func isZero(fields any) bool { return reflect.ValueOf(fields).IsZero() }

// takeIf sets a field if its flag was given.
func takeIf[T any](given bool, field *T, value T) {
	if given {
		*field = value
	}
}
