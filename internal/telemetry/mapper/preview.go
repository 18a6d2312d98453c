package mapper

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// Limits of a preview.
const (
	MaxListen = 20 * time.Second

	maxPreviewRows   = 200
	maxPreviewValues = 50 // of one row
	maxUnmatched     = 10
	maxPreviewBytes  = 4 << 20 // of live messages
	maxRetainedRead  = 20_000
)

// A Preview is the result of applying a mapping to an organisation's messages.
type Preview struct {
	Rows      []PreviewRow // the latest for each topic and device, sorted
	Unmatched []string     // some topics that belong to no type
	Cut       bool         // there was more than it shows
}

// A PreviewRow is what one message says about one device.
type PreviewRow struct {
	Topic    string
	Role     mapping.Role // "" for a topic that a preset has discovered
	Retained bool
	Device   string // its ID; "" if the message is about none
	Presence payload.Presence
	Values   []reading.Value
	Units    map[string]string
	Problems []string
}

// Preview applies a mapping for a type, which need not exist, to the retained messages and to
// those that arrive while it listens. It changes nothing.
func (s *Service) Preview(ctx context.Context, a iam.Actor, org auth.OrgID, typ string, m mapping.Mapping, listen time.Duration) (Preview, error) {
	if listen < 0 || listen > MaxListen {
		return Preview{}, errs.E(errs.Invalid, "seconds must be from 0 to %.0f", MaxListen.Seconds())
	}
	if err := auth.CheckName("device type", typ); err != nil {
		return Preview{}, err
	}
	table, err := s.Devices.TryMapping(ctx, a, org, typ, m)
	if err != nil {
		return Preview{}, err
	}
	release, err := s.previews.Take(ctx, org)
	if err != nil {
		return Preview{}, err
	}
	defer release()
	viewer := Viewer{newRouter(org, table, nil), directory{s: s, org: org, table: table}, announcedUnits{}}
	p := &previewer{typ: typ, Viewer: viewer, rows: map[[2]string]PreviewRow{}}
	p.router.meanings, err = s.Meanings(ctx, org)
	if err != nil {
		return Preview{}, err
	}
	for _, filter := range slices.Concat(table.MetadataFilters(), table.Filters(), []string{"#"}) {
		if err := s.eachRetained(ctx, org, filter, func(m *engine.Message) { p.add(m, true) }); err != nil {
			return Preview{}, err
		}
	}
	if err := s.listen(ctx, org, listen, p); err != nil {
		return Preview{}, err
	}
	if err := s.Devices.MayMap(ctx, a, org); err != nil { // the right may have ended meanwhile
		return Preview{}, err
	}
	for _, key := range slices.SortedFunc(maps.Keys(p.rows), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		p.Rows = append(p.Rows, p.rows[key])
	}
	return p.Preview, nil
}

// eachRetained calls fn with a bounded number of the retained messages that a filter matches.
func (s *Service) eachRetained(ctx context.Context, org auth.OrgID, filter string, fn func(*engine.Message)) error {
	f, err := topic.ParseFilter(filter)
	if err != nil {
		return err
	}
	n := 0
	for m, err := range s.Engine.Retained(ctx, org, f) {
		if err != nil || n == maxRetainedRead {
			return err
		}
		n++
		now := *m
		now.Received = time.Now().UnixMilli()
		fn(&now)
	}
	return nil
}

// listen gives p the messages that arrive for some time.
func (s *Service) listen(ctx context.Context, org auth.OrgID, d time.Duration, p *previewer) error {
	if d == 0 {
		return nil
	}
	c := consumer.New(consumer.Config{Engine: s.Engine, BufferBytes: maxPreviewBytes, ReadSize: 1})
	id := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.System, ID: "preview"}, Client: rand.Text()}
	if err := c.Open(ctx, engine.Claim{ID: id, Clean: true}, p.router.table.AllFilters()); err != nil {
		return err
	}
	sleep.For(ctx, d)
	ctx = context.WithoutCancel(ctx)
	_, err := c.Consume(ctx, func(ctx context.Context, b *consumer.Batch) error {
		for e := range b.All(ctx) {
			p.add(e.Message, false)
		}
		return nil
	})
	p.Cut = p.Cut || c.TakeSkipped() > 0
	return errors.Join(err, c.Discard(ctx))
}

// A previewer collects the Preview of one type.
type previewer struct {
	Preview
	Viewer
	typ  string
	rows map[[2]string]PreviewRow // by topic and device
}

func (p *previewer) add(m *engine.Message, retained bool) {
	match, result := p.route(m, retained)
	name := m.Topic.String()
	if match.Type == "" && m.From.Kind != auth.System && len(p.Unmatched) < maxUnmatched && !slices.Contains(p.Unmatched, name) {
		p.Unmatched = append(p.Unmatched, name)
	}
	if match.Type != p.router.table.First(p.typ) {
		return
	}
	plain := PreviewRow{Topic: name, Role: match.Role, Retained: retained, Problems: problemTexts(result.Problems)}
	if len(result.Updates) == 0 {
		plain.Device, _ = p.router.table.Of(p.typ).DeviceID(match.Device)
		p.keep(plain)
	}
	for _, u := range result.Updates {
		ofOther := u.Type != "" && u.Type != p.typ && p.router.table.First(u.Type) == match.Type
		if !ofOther {
			p.keep(p.row(plain, m.Topic, u))
		}
	}
}

// row completes a row by an update.
func (p *previewer) row(row PreviewRow, name topic.Name, u payload.Update) PreviewRow {
	typ := p.typ
	if u.Type != "" && p.router.table.Of(u.Type) != nil {
		typ = u.Type
	}
	id, valid := p.router.table.Of(typ).DeviceID(u.Device)
	if !valid {
		row.Problems = append(slices.Clone(row.Problems), refusal{kind: kindInvalidID}.explain(typ, name))
		return row
	}
	row.Device, row.Presence, row.Units = id, u.Presence, u.Event.Units
	row.Values = slices.Clone(u.Event.Values[:min(len(u.Event.Values), maxPreviewValues)])
	row.Problems = slices.Concat(row.Problems, problemTexts(u.Event.Problems))
	return row
}

func (p *previewer) keep(row PreviewRow) {
	key := [2]string{row.Topic, row.Device}
	_, replaces := p.rows[key]
	if !replaces && len(p.rows) == maxPreviewRows {
		p.Cut = true
		return
	}
	p.rows[key] = row
}

func problemTexts(problems map[string]reading.Problem) []string {
	var texts []string
	for _, kind := range slices.Sorted(maps.Keys(problems)) {
		texts = append(texts, problems[kind].Text)
	}
	return texts
}
