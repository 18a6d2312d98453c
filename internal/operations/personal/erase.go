package personal

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const removedSummary = "The details were removed when the account was deleted."

// update is DB.Update for the steps of an erasure, which go on when the disk is nearly full.
func (s *Service) update(ctx context.Context, fn func(*store.Tx) error) error {
	return s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		tx.Raise(store.Urgent)
		return fn(tx)
	})
}

// erase removes a deleted person's traces, and then the note that the erasure is pending. Every step can be
// repeated. If a value cannot be read, the note stays, but everything else is removed.
func (s *Service) erase(ctx context.Context, known identifiers) error {
	skipped := s.eraseTexts(ctx, &known)
	if skipped != nil && !errors.Is(skipped, sealed.ErrSkipped) {
		return skipped
	}
	if err := s.Audit.Redact(ctx, audit.Redaction{Person: known.ID, Terms: known.terms(), Edit: known.redact}); err != nil {
		return err
	}
	if skipped != nil {
		return skipped
	}
	return s.update(ctx, func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `DELETE FROM erasure WHERE id = $1`, known.ID)
	})
}

// eraseTexts edits the columns that are not done yet, and notes which are done now.
func (s *Service) eraseTexts(ctx context.Context, known *identifiers) (skipped error) {
	if len(known.Edited) == len(editors) {
		return nil
	}
	if err := s.update(ctx, func(tx *store.Tx) error { return eraseAlerts(ctx, tx, known.ID) }); err != nil {
		return err
	}
	for _, c := range sealed.Columns {
		if editors[c] == nil || slices.Contains(known.Edited, c.String()) {
			continue
		}
		err := c.Visit(ctx, s.update, func(tx *store.Tx, x sealed.Cell) error { return s.editCell(ctx, tx, *known, c, x) })
		switch {
		case errors.Is(err, sealed.ErrSkipped):
			skipped = err
		case err != nil:
			return err
		default:
			known.Edited = append(known.Edited, c.String())
		}
	}
	text, err := json.Marshal(known)
	if err != nil {
		return err
	}
	err = s.update(ctx, func(tx *store.Tx) error {
		const q = `UPDATE erasure SET identifiers = $2 WHERE id = $1`
		return sealed.Exec(ctx, tx, q, known.ID, sealed.ErasureIdentifiers.Arg(string(text), known.ID))
	})
	if err != nil {
		return err
	}
	return skipped
}

func (s *Service) editCell(ctx context.Context, tx *store.Tx, known identifiers, c *sealed.Column, x sealed.Cell) error {
	if c == sealed.LetterAddress && slices.Contains(known.Claimed, strings.ToLower(x.Value)) {
		// An e-mail is not bound to its organisation, but may have one.
		if err := tx.QueryRowContext(ctx, `SELECT COALESCE(org, '') FROM letter WHERE id = $1`, x.Row()...).Scan(&x.Org); err != nil {
			return err
		}
	}
	value, keep := editors[c](known, x)
	switch {
	case !keep && c == sealed.ContactAddress:
		return s.eraseContacts(ctx, tx, known, x.Org)
	case !keep:
		return x.Delete(ctx, tx)
	case value != x.Value:
		return x.Set(ctx, tx, value)
	}
	return nil
}

// eraseContacts deletes the person's contacts in one organisation, which is told of that.
func (s *Service) eraseContacts(ctx context.Context, tx *store.Tx, known identifiers, org string) error {
	return s.Alerts.EraseContacts(ctx, tx, alert.Erasure{
		Org:        auth.OrgID(org),
		Person:     known.ID,
		HasAddress: func(address string) bool { return known.hasEmail(org, address) },
		Redact:     func(text string) string { return known.withoutNames(org, known.withoutEmails(org, text)) },
	})
}

// An editor returns a value without a person's data, and whether its row stays.
type editor func(identifiers, sealed.Cell) (value string, keep bool)

// editors has one for each sealed column that may name a person without their id.
var editors = map[*sealed.Column]editor{
	sealed.InvitationEmail: dropAddressed, sealed.LetterAddress: dropAddressed, sealed.PasswordAskEmail: dropAddressed,
	sealed.DeliveryTarget: dropAddressed, sealed.AlertEmails: editRecipients, sealed.DeliveryBody: editDelivery,
	sealed.ContactAddress: dropAddressed,

	sealed.LetterError: editText, sealed.DeliveryError: editText, sealed.AlertSubject: editText, sealed.AlertSummary: editText,
	sealed.AlarmComment: editText, sealed.MuteComment: editText, sealed.IncidentWords: editText, sealed.IncidentStep: editText,

	sealed.TunnelRequester: editName, sealed.TunnelApprover: editName, sealed.TunnelEnding: editName,
	sealed.VersionAuthor: editName, sealed.RevisionAuthor: editName,
}

func dropAddressed(known identifiers, x sealed.Cell) (string, bool) {
	return x.Value, !known.hasEmail(x.Org, x.Value)
}

func editRecipients(known identifiers, x sealed.Cell) (string, bool) {
	var addresses []string
	theirs := func(address string) bool { return known.hasEmail(x.Org, address) }
	if json.Unmarshal([]byte(x.Value), &addresses) != nil || !slices.ContainsFunc(addresses, theirs) {
		return x.Value, true
	}
	text, _ := json.Marshal(slices.DeleteFunc(addresses, theirs)) // strings always encode
	return string(text), true
}

var (
	jsonString   = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	summaryField = regexp.MustCompile(`"summary":` + jsonString.String())
)

// editDelivery decodes the strings of a JSON body first, since an escape hides where a word begins.
func editDelivery(known identifiers, x sealed.Cell) (string, bool) {
	if strings.Contains(x.Value, `"subject":"person:`+known.ID+`"`) {
		x.Value = summaryField.ReplaceAllLiteralString(x.Value, `"summary":"`+removedSummary+`"`)
	}
	if !json.Valid([]byte(x.Value)) {
		return editText(known, x)
	}
	return jsonString.ReplaceAllStringFunc(x.Value, func(quoted string) string {
		var text string
		if json.Unmarshal([]byte(quoted), &text) != nil {
			return quoted
		}
		edited := known.withoutNames(x.Org, known.withoutEmails(x.Org, text))
		if edited == text {
			return quoted
		}
		encoded, _ := json.Marshal(edited) // strings always encode
		return string(encoded)
	}), true
}

func editText(known identifiers, x sealed.Cell) (string, bool) {
	return known.withoutNames(x.Org, known.withoutEmails(x.Org, x.Value)), true
}

// editName is for a column that holds just a name, or "revoked by" and a name.
func editName(known identifiers, x sealed.Cell) (string, bool) {
	name := strings.TrimPrefix(x.Value, "revoked by ")
	if !slices.Contains(known.Names[x.Org], name) {
		return x.Value, true
	}
	return strings.TrimSuffix(x.Value, name) + known.pseudonym(), true
}

type storedAlert struct{ org, id, rule, summary string }

func alertsAbout(ctx context.Context, tx *store.Tx, person string) ([]storedAlert, error) {
	subject := "person:" + person
	fields := func(x *storedAlert) []any { return []any{&x.org, &x.id, &x.rule, &x.summary} }
	const q = `SELECT org, id, rule, summary FROM alert WHERE subject IN ($1, $2)`
	return store.Collect(ctx, tx, fields, q, sealed.AlertSubject.Hash(tx, subject), subject)
}

// eraseAlerts removes the networks and programs that alerts about a person quote.
func eraseAlerts(ctx context.Context, tx *store.Tx, person string) error {
	alerts, err := alertsAbout(ctx, tx, person)
	if err != nil {
		return err
	}
	for _, x := range alerts {
		if x.rule == access.RuleLeft {
			continue // it lists the organisation's secrets that still work, and loses only the person's name, like any text
		}
		const q = `UPDATE alert SET summary = $3 WHERE org = $1 AND id = $2`
		if err := sealed.Exec(ctx, tx, q, x.org, x.id, sealed.AlertSummary.Arg(removedSummary, x.org, x.id)); err != nil {
			return err
		}
	}
	return nil
}
