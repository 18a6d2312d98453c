package iamtest

import (
	"reflect"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/registry"
)

// privateField returns an unexported field of a registry, and panics if there is none of that
// name and type. Registry has no accessors for these, because they bypass its permission checks.
func privateField[T any](r *registry.Registry, name string) T {
	field := reflect.ValueOf(r).Elem().FieldByName(name)
	if !field.IsValid() {
		panic("registry.Registry has no field " + name)
	}
	readable := reflect.NewAt(field.Type(), field.Addr().UnsafePointer())
	return *readable.Interface().(*T)
}

// CoreOf returns the core that the services of r share.
func CoreOf(r *registry.Registry) *iam.Core { return privateField[*iam.Core](r, "core") }

// Core returns the core of the current registry, which a test may have replaced.
func (w *World) Core() *iam.Core { return CoreOf(w.Registry) }

// Guard returns the implementation behind Access.
func (w *World) Guard() *access.Guard { return w.Access.(*access.Guard) }

// Uses returns the records of token use that are not stored yet.
func (w *World) Uses() *credentials.Uses { return privateField[*credentials.Uses](w.Registry, "uses") }

// Importing returns the semaphore that lets one imported hash be checked at a time.
func (w *World) Importing() chan struct{} {
	return privateField[chan struct{}](w.Registry, "importing")
}

// SizeOf returns the length or count in a private field of a service, for the tests that
// show that its memory is bounded.
func SizeOf(part any, path ...string) int {
	v := reflect.ValueOf(part)
	for _, name := range path {
		v = reflect.Indirect(v).FieldByName(name)
	}
	if v.CanInt() {
		return int(v.Int())
	}
	return v.Len()
}
