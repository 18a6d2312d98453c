package archive

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// Faults collects the objects that readers found damaged or missing. The zero value is
// ready, and it is safe for concurrent use.
type Faults struct {
	mu    sync.Mutex      // guards found
	found map[string]bool // by name: true if no intact copy could replace the object
}

func (f *Faults) add(name string, lost bool) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.found == nil {
		f.found = map[string]bool{}
	}
	f.found[name] = lost
}

// remove forgets an object that is missing on purpose.
func (f *Faults) remove(name string) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.found, name)
}

// Names returns the objects in order.
func (f *Faults) Names() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.found))
}

// Lost returns the objects that have no intact copy.
func (f *Faults) Lost() []string {
	all := f.Names()
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(all, func(name string) bool { return !f.found[name] })
}

// MarkFaults leaves a note beside each chunk in a.Faults, so that no new backup relies on it.
func (a Archive) MarkFaults(ctx context.Context) error {
	for _, name := range a.Faults.Names() {
		if !isChunk(name) {
			continue
		}
		if err := a.Put(ctx, name+damagedSuffix, nil); err != nil {
			return err
		}
	}
	return nil
}

func isChunk(name string) bool {
	return strings.HasPrefix(name, "data/") || strings.HasPrefix(name, copyOf("data")+"/")
}

// Alternative returns the backup nearest to t that needs none of the lost objects in
// a.Faults, or zero. It prefers an older one.
func (a Archive) Alternative(ctx context.Context, t time.Time) time.Time {
	lost := a.Faults.Lost()
	var later time.Time
	if len(lost) == 0 {
		return later
	}
	for other, err := range (Backup{Index{Time: t}, a}).Others(ctx) {
		switch {
		case err != nil || other.needsAny(lost):
		case other.Time.Before(t):
			return other.Time
		case later.IsZero():
			later = other.Time
		}
	}
	return later
}

func (x Index) needsAny(objects []string) bool {
	return slices.ContainsFunc(objects, func(name string) bool {
		part, base := x.Parts[path.Base(path.Dir(name))], path.Base(name)
		return part.Key == base || slices.Contains(part.Chunks, base)
	})
}
