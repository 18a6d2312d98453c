package archive

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
)

// copyOf returns the name of an object's second copy. Backups of earlier releases have none.
func copyOf(name string) string { return path.Join("copies", name) }

// either calls read with the name of an object, and if that fails with the name of its copy.
func (a Archive) either(name string, read func(name string) error) error {
	first := read(name)
	if first == nil {
		return nil
	}
	second := read(copyOf(name))
	if IsLost(second) && !errors.Is(second, errMissing) {
		a.Faults.add(copyOf(name), true)
	}
	err := mostRecoverable(first, second)
	if IsLost(first) {
		a.Faults.add(name, err != nil)
	}
	return err
}

// mostRecoverable returns the error of the copy that is more likely to become readable again.
func mostRecoverable(first, second error) error {
	switch {
	case second == nil:
		return nil
	case !IsLost(first):
		return first
	case !IsLost(second), errors.Is(second, errBadSector):
		return second
	case errors.Is(first, errMissing) && errors.Is(second, ErrDamaged):
		return second
	}
	return first
}

func (a Archive) getEither(ctx context.Context, name string, v any) error {
	return a.either(name, func(name string) error { return a.getJSON(ctx, name, v) })
}

func (a Archive) putBoth(ctx context.Context, name string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := a.put(ctx, name, b); err != nil {
		return err
	}
	return a.put(ctx, copyOf(name), b)
}

// listBoth returns the sorted names that are in dir or in its copy.
func (a Archive) listBoth(ctx context.Context, dir string) ([]string, error) {
	names, err := a.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	copies, err := a.List(ctx, copyOf(dir))
	if err != nil {
		return nil, err
	}
	names = append(names, copies...)
	slices.Sort(names)
	return slices.Compact(names), nil
}

// objects returns the full names of the keys, chunks and notes in dir and in its copy.
func (a Archive) objects(ctx context.Context, dir string) (map[string]bool, error) {
	found := map[string]bool{}
	for _, dir := range []string{dir, copyOf(dir)} {
		names, err := a.List(ctx, dir)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if object.MatchString(name) {
				found[path.Join(dir, name)] = true
			}
		}
	}
	return found, nil
}
