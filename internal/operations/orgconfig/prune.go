package orgconfig

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// findRemoved handles the items that earlier applies took from these files, but that the files no longer have.
// Deletions come last, and each comes before the deletion of the items that it may refer to.
func (c *comparison) findRemoved(ctx context.Context) error {
	given, absent := map[string]bool{}, map[string]bool{}
	for file := range c.in.Files {
		given[shortName(file)] = true
	}
	for _, k := range slices.Backward(c.kinds) {
		for _, key := range markedIn(c.marks, k) {
			if c.doc.byKey[key] != nil || c.marks[key].configuration != c.doc.name {
				continue
			}
			if file := c.marks[key].file; !c.in.Prune && !given[file] { // one file of a folder may be applied alone
				absent[file] = true
				continue
			}
			all, err := c.section(ctx, k)
			if errs.CodeOf(err) == errs.Denied && !c.in.Prune {
				break
			}
			if err != nil {
				return err
			}
			if err := c.removed(ctx, key, all[key.name]); err != nil {
				return err
			}
		}
	}
	if len(absent) > 0 {
		files := strings.Join(slices.Sorted(maps.Keys(absent)), ", ")
		c.notes = append(c.notes, "other items came from "+files+"; --prune would delete those that an apply created")
	}
	return c.checkUnused(ctx)
}

func (c *comparison) removed(ctx context.Context, key itemKey, now *live) error {
	m, marked := c.markOf(now)
	switch {
	case now != nil && now.namesake != nil:
		c.note(key, "it stays, because "+ambiguousName)
	case !marked:
		c.unmark = append(c.unmark, key)
	case !m.created:
		c.note(key, "it is no longer in the files, and stays as it is, because no apply created it")
		c.unmark = append(c.unmark, key)
	case c.in.Prune:
		whole, err := c.withChildren(ctx, now)
		if err != nil {
			return err
		}
		c.changes = append(c.changes, &change{itemKey: key, before: whole})
	default:
		c.note(key, "it is no longer in the files; --prune deletes it")
	}
	return nil
}

// checkUnused refuses to delete an item that a remaining item refers to. The remaining item would stop working, or be deleted too.
func (c *comparison) checkUnused(ctx context.Context) error {
	deleted := map[itemKey]bool{}
	for _, x := range c.changes {
		if x.action() == Delete {
			deleted[x.itemKey] = true
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	check := func(user itemKey, fields resource.Object) {
		for _, key := range refersTo(c.kinds, fields) {
			if deleted[key] {
				c.doc.report("", 0, fmt.Sprintf("%s cannot be deleted, because %s refers to it; change or delete that first", key, user))
			}
		}
	}
	for _, k := range c.kinds {
		for _, e := range c.doc.entries[k] {
			check(e.itemKey, e.fields)
			for _, child := range e.children {
				check(child.itemKey, child.fields)
			}
		}
		all, err := c.section(ctx, k)
		if errs.CodeOf(err) == errs.Denied {
			c.refuseUnknownUse(k)
			continue
		}
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			for l := all[name]; l != nil && !deleted[l.itemKey] && c.doc.byKey[l.itemKey] == nil; l = l.namesake {
				check(l.itemKey, l.answer)
			}
		}
	}
	return nil
}

// refuseUnknownUse refuses the deletions that may affect a section that the caller cannot read.
func (c *comparison) refuseUnknownUse(k *kind) {
	for _, x := range c.changes {
		if x.action() == Delete && k.schema.Properties[x.kind.Noun] != nil {
			c.doc.report("", 0, fmt.Sprintf("%s cannot be deleted without the right to read %s, which may refer to it", x.itemKey, k.Name))
		}
	}
}
