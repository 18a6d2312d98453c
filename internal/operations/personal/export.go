package personal

import (
	"archive/zip"
	"context"
	"database/sql"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

//go:embed README.txt
var readme string

// Export checks that the actor may have the data of a person, named by id or e-mail address, and records that
// the actor got it. It returns the function that writes the ZIP file.
func (s *Service) Export(ctx context.Context, a iam.Actor, who string) (func(context.Context, io.Writer) error, error) {
	p, err := s.People.Managed(ctx, a, who)
	if err != nil {
		return nil, err
	}
	if err := s.People.NoteExport(ctx, a, p.ID); err != nil {
		return nil, err
	}
	return func(ctx context.Context, w io.Writer) error { return s.write(store.ForAll(ctx), p, w) }, nil
}

type object = map[string]any

func (s *Service) write(ctx context.Context, p records.Person, w io.Writer) error {
	archive := zip.NewWriter(w)
	text, err := create(archive, "README.txt")
	if err != nil {
		return err
	}
	if _, err := io.WriteString(text, readme); err != nil {
		return err
	}
	err = writeJSON(archive, "account.json", object{"id": p.ID, "name": p.Name, "email": p.Email, "email_confirmed": p.Confirmed,
		"has_password": p.Password, "administrator": p.Admin, "disabled": p.Disabled, "created_at": p.Created})
	if err != nil {
		return err
	}
	tables := map[string][]object{}
	for _, h := range catalog.PersonRows {
		rows, err := s.read(ctx, h, p.ID)
		if err != nil {
			return fmt.Errorf("export %s: %w", h.Table, err)
		}
		if len(rows) > 0 {
			tables[h.Table] = append(tables[h.Table], rows...)
		}
	}
	for _, table := range slices.Sorted(maps.Keys(tables)) {
		if err := writeJSON(archive, "data/"+table+".json", tables[table]); err != nil {
			return err
		}
	}
	mentions, err := s.mentions(ctx, p)
	if err != nil {
		return err
	}
	if err := writeJSON(archive, "mentions.json", mentions); err != nil {
		return err
	}
	if err := s.writeAudit(ctx, archive, p.ID); err != nil {
		return err
	}
	return archive.Close()
}

func create(archive *zip.Writer, name string) (io.Writer, error) {
	return archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
}

func writeJSON(archive *zip.Writer, name string, value any) error {
	w, err := create(archive, name)
	if err != nil {
		return err
	}
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(value)
}

// read returns a person's rows of one table, with sealed values opened and times as RFC 3339.
func (s *Service) read(ctx context.Context, h resource.PersonRows, person string) (all []object, err error) {
	names := strings.Fields(h.Export)
	selected := strings.Fields(h.Export)
	closed := map[string]*sealed.Column{}
	for i, name := range names {
		for _, c := range sealed.Columns {
			if c.Table == h.Table && c.Name == name {
				closed[name], selected[i] = c, c.Stored()
			}
		}
	}
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		return store.Each(ctx, tx, func(rows *sql.Rows) error {
			values := make([]any, len(names))
			for i := range values {
				values[i] = new(any)
			}
			if err := rows.Scan(values...); err != nil {
				return err
			}
			stored, row := object{}, object{}
			for i, name := range names {
				stored[name] = *values[i].(*any)
				row[name] = readable(name, stored[name])
			}
			for name, c := range closed {
				var bound []any
				for _, column := range c.Row {
					bound = append(bound, stored[column])
				}
				value, err := c.Open(ctx, tx, fmt.Sprint(stored[name]), bound...)
				if err != nil {
					return err
				}
				row[name] = value
			}
			all = append(all, row)
			return nil
		}, `SELECT `+strings.Join(selected, ", ")+` FROM `+h.Table+` WHERE `+h.Where, person)
	})
	return all, err
}

// readable turns the value of a column that holds microseconds into a time.
func readable(column string, value any) any {
	micros, isNumber := value.(int64)
	switch {
	case !isNumber || !strings.HasSuffix("_"+column, "_at"):
		return value
	case micros == 0:
		return nil
	}
	return store.FromMicros(micros)
}

// mentions returns where organisations hold the person's confirmed address, and the alerts about them.
func (s *Service) mentions(ctx context.Context, p records.Person) ([]object, error) {
	all := []object{}
	known := identifiers{ID: p.ID}
	if p.Confirmed { // else anybody could learn where an address is used by claiming it
		known.Emails = []string{p.Email}
	}
	for what, c := range map[string]*sealed.Column{"invitation": sealed.InvitationEmail, "alert recipient": sealed.ContactAddress} {
		err := c.Visit(ctx, s.DB.View, func(_ *store.Tx, x sealed.Cell) error {
			if known.withoutEmails(x.Org, x.Value) != x.Value {
				all = append(all, object{"org": x.Org, "as": what, "text": p.Email})
			}
			return nil
		})
		switch {
		case errors.Is(err, sealed.ErrSkipped):
			all = append(all, object{"as": what, "text": "Some of the server's data is damaged, and could not be searched."})
		case err != nil:
			return nil, err
		}
	}
	err := s.DB.View(ctx, func(tx *store.Tx) error {
		alerts, err := alertsAbout(ctx, tx, p.ID)
		for _, x := range alerts {
			text, err := sealed.AlertSummary.Open(ctx, tx, x.summary, x.org, x.id)
			if err != nil {
				return err
			}
			all = append(all, object{"org": x.org, "as": "subject of an alert", "text": text})
		}
		return err
	})
	return all, err
}

func (s *Service) writeAudit(ctx context.Context, archive *zip.Writer, person string) error {
	w, err := create(archive, "audit.jsonl")
	if err != nil {
		return err
	}
	encoder := json.NewEncoder(w)
	return s.Audit.About(ctx, person, func(r audit.Record) error { return encoder.Encode(ownPart(r, person)) })
}

// ownPart returns an audit record without the details that are about somebody else, or that name an
// organisation's resources. Whoever exports may never have had the right to read those, or may have lost it.
func ownPart(r audit.Record, person string) object {
	acted, concerned := names(r.Actor, person), names(r.Target, person)
	part := object{"time": r.Time, "org": r.Org, "action": r.Action, "by_you": acted, "about_you": concerned}
	if acted {
		part["address"] = r.Address
	}
	if acted && concerned {
		delete(r.Detail, "taken_from")
		part["detail"] = r.Detail
	}
	return part
}
