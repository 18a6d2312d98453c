// Package manual renders and searches the Markdown pages of docs/.
//
// A page has the same anchors as on GitHub, so one link works in both places. HTML in
// a page is left out. Nothing is parsed until somebody asks for it.
package manual

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	// Root is the path at which a server shows the manual.
	Root = "/manual"
	// IndexName is the name of the page that leads to all others.
	IndexName = "README"
)

// A Manual is a folder of pages. A page's name is its path without ".md", such as
// "guides/backup". It is safe for concurrent use.
type Manual struct {
	files fs.FS

	mu    sync.Mutex       // guards pages
	pages map[string]*Page // those rendered so far
}

// New returns the manual in files.
func New(files fs.FS) *Manual {
	return &Manual{files: files, pages: map[string]*Page{}}
}

// Names returns the names of all pages, sorted.
func (m *Manual) Names() ([]string, error) {
	var names []string
	err := fs.WalkDir(m.files, ".", func(file string, _ fs.DirEntry, err error) error {
		if name, ok := strings.CutSuffix(file, ".md"); ok {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the manual: %w", err)
	}
	slices.Sort(names)
	return names, nil
}

// Source returns the Markdown of a page.
func (m *Manual) Source(name string) ([]byte, error) {
	source, err := fs.ReadFile(m.files, name+".md")
	if err != nil {
		return nil, errs.E(errs.NotFound, "the manual has no such page")
	}
	return source, nil
}

// Page returns a rendered page, which the caller must not change.
func (m *Manual) Page(name string) (*Page, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if page, ok := m.pages[name]; ok {
		return page, nil
	}
	source, err := m.Source(name)
	if err != nil {
		return nil, err
	}
	page, err := Render(name, source)
	if err != nil {
		return nil, err
	}
	m.pages[name] = page
	return page, nil
}

// Find returns the names of the pages that a person may mean by name. They may
// leave out the folder, and may write the path of the file in the repository.
func (m *Manual) Find(name string) ([]string, error) {
	names, err := m.Names()
	if err != nil {
		return nil, err
	}
	name = strings.TrimSuffix(strings.TrimPrefix(name, "docs/"), ".md")
	return slices.DeleteFunc(names, func(page string) bool {
		return !strings.EqualFold(page, name) && !strings.EqualFold(path.Base(page), name)
	}), nil
}
