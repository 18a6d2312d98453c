package alert

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// deviceMention matches TYPE:ID and former names, including the prefixes of principals and client ids.
var deviceMention = regexp.MustCompile(`[\w.-]+:[\w.:~-]+`)

// topicMention matches a topic in the summary of dropped messages. It may have a device's id without its type.
var topicMention = regexp.MustCompile(`on the topic "((?:[^"\\]|\\.)*)"`)

// deletedDevices finds the texts that are about some deleted devices.
type deletedDevices struct {
	formerNames map[string]bool
	lineages    map[string]records.Lineage
	namesByID   map[string][]string // the TYPE:ID of each
	types       []string            // of the organisation, except those that may also stand before a TYPE:ID
}

// namesIn returns the candidates for the TYPE:ID in a mention. Whatever follows a type is an ID, even if it has colons.
func (d deletedDevices) namesIn(mention string) (names []string) {
	for {
		first, rest, found := strings.Cut(mention, ":")
		if !found {
			return names
		}
		names = append(names, mention, strings.TrimSuffix(mention, "."), strings.TrimSuffix(mention, ":"))
		if slices.Contains(d.types, first) {
			return names
		}
		mention = rest
	}
}

// mentionedIn reports whether a text names one of the deleted devices, and not another device with the same id.
func (d deletedDevices) mentionedIn(text string, micros int64) bool {
	var names []string
	for _, m := range deviceMention.FindAllString(text, -1) {
		names = append(names, d.namesIn(m)...)
	}
	for _, m := range topicMention.FindAllStringSubmatch(text, -1) {
		for level := range strings.SplitSeq(m[1], "/") {
			names = append(names, d.namesByID[level]...)
		}
	}
	return slices.ContainsFunc(names, func(name string) bool {
		t, deleted := d.lineages[name].At(micros / 1000)
		return d.formerNames[name] || deleted && d.formerNames[t.FormerName()]
	})
}

// DeleteAbout deletes the alerts that name deleted devices, and their notifications, within the
// caller's transaction. The news that an alarm has cleared without a reading is still sent.
func DeleteAbout(ctx context.Context, tx *store.Tx, org auth.OrgID, all []records.Tombstone) error {
	types, err := records.TypeIDs(ctx, tx, org)
	if err != nil {
		return err
	}
	prefixes := []string{"device", "gateway", "user", "client", "d", "g", string(org)}
	types = slices.DeleteFunc(types, func(typ string) bool { return slices.Contains(prefixes, typ) })
	d := deletedDevices{map[string]bool{}, map[string]records.Lineage{}, map[string][]string{}, types}
	for _, t := range all {
		lineage, err := records.ReadLineage(ctx, tx, org, t.Source)
		if err != nil {
			return err
		}
		d.formerNames[t.FormerName()], d.lineages[t.Source] = true, lineage
		_, id, _ := strings.Cut(t.Source, ":")
		d.namesByID[id] = append(d.namesByID[id], t.Source)
	}
	alerts, err := d.alerts(ctx, tx, org)
	if err != nil {
		return err
	}
	deliveries, err := d.deliveries(ctx, tx, org)
	if err != nil {
		return err
	}
	for table, ids := range map[string][]string{"alert": alerts, "alert_delivery": deliveries} {
		for _, id := range ids {
			if _, err := tx.ExecContext(ctx, `DELETE FROM `+table+` WHERE org = $1 AND id = $2`, org, id); err != nil {
				return fmt.Errorf("delete from %s: %w", table, err)
			}
		}
	}
	return d.editDigests(ctx, tx, org)
}

// editDigests removes the devices' entries from daily e-mails.
func (d deletedDevices) editDigests(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	digests, err := sealed.List(ctx, tx, (*Delivery).scan, `SELECT `+deliveryColumns+` FROM alert_delivery WHERE org = $1 AND kind = 'digest'`, org)
	if err != nil {
		return err
	}
	for _, digest := range digests {
		mentions := func(entry data) bool { // an entry may be up to a day older than its digest
			text := entry.Subject + " " + entry.Summary
			return d.mentionedIn(text, digest.Created.UnixMicro()) || d.mentionedIn(text, digest.Created.Add(-day).UnixMicro())
		}
		var entries []data
		if json.Unmarshal([]byte(digest.body), &entries) != nil || !slices.ContainsFunc(entries, mentions) {
			continue
		}
		body, err := json.Marshal(slices.DeleteFunc(entries, mentions))
		if err != nil {
			return err
		}
		const q = `UPDATE alert_delivery SET body = $3 WHERE org = $1 AND id = $2`
		if err := sealed.Exec(ctx, tx, q, org, digest.ID, sealed.DeliveryBody.Arg(string(body), org, digest.ID)); err != nil {
			return err
		}
	}
	return nil
}

func (d deletedDevices) alerts(ctx context.Context, tx *store.Tx, org auth.OrgID) (ids []string, err error) {
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		var id, subject, summary string
		var at int64
		err := sealed.Opening(ctx, tx, rows).Scan(&id, &at, sealed.AlertSubject.Into(&subject, &org, &id), sealed.AlertSummary.Into(&summary, &org, &id))
		if d.mentionedIn(subject+" "+summary, at) {
			ids = append(ids, id)
		}
		return err
	}, `SELECT id, first_at, `+sealed.AlertSubject.Stored()+`, summary FROM alert WHERE org = $1`, org)
	return ids, err
}

func (d deletedDevices) deliveries(ctx context.Context, tx *store.Tx, org auth.OrgID) (ids []string, err error) {
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		var id, body string
		var at, ended int64
		if err := sealed.Opening(ctx, tx, rows).Scan(&id, &at, &ended, sealed.DeliveryBody.Into(&body, &org, &id)); err != nil {
			return err
		}
		var p payload
		isAlert := json.Unmarshal([]byte(body), &p) == nil
		n := p.Data.Alarm
		stillDue := ended == 0 && n != nil && n.Reason != "" && n.reading() == ""
		if isAlert && !stillDue && d.mentionedIn(p.Data.Subject+" "+p.Data.Summary, at) {
			ids = append(ids, id)
		}
		return nil
	}, `SELECT id, created_at, ended_at, body FROM alert_delivery WHERE org = $1`, org)
	return ids, err
}
