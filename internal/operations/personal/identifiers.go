package personal

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// identifiers are the values by which a person's traces are found. Their JSON is stored. The addresses are the
// present and former ones, in lower case.
type identifiers struct {
	ID     string
	Emails []string // those that they have confirmed
	// Claimed are the other addresses. Anybody can claim any address, so these count only in Orgs.
	Claimed []string
	Orgs    []string            // in which they were active; "" if they were an administrator
	Names   map[string][]string // present and former, for each of Orgs and for the installation

	AuditSize int64    // of the log at the deletion; in later records an address may be a new account's
	Edited    []string // the columns that are done, for the same reason
}

// traces collects what the account and its audit records say about a person.
type traces struct {
	emails      map[string]bool // true if confirmed
	names, orgs map[string]bool
	joins       []audit.Record
}

func (t *traces) noteEmail(value any, confirmed bool) {
	if email, _ := value.(string); email != "" {
		email = strings.ToLower(email)
		t.emails[email] = t.emails[email] || confirmed
	}
}

func (t *traces) noteName(value any) {
	if name, _ := value.(string); name != "" {
		t.names[name] = true
	}
}

func (t *traces) noteRecord(r audit.Record, person string) {
	if names(r.Actor, person) || strings.HasPrefix(r.Action, "member.") {
		t.orgs[string(r.Org)] = true
	}
	if r.Target != person {
		return
	}
	switch {
	case r.Action == "member.join":
		t.joins = append(t.joins, r)
	case !strings.HasPrefix(r.Action, "person.") && r.Action != "account.disown" && !strings.HasPrefix(r.Action, "signin"):
		return
	}
	t.noteEmail(r.Detail["email"], r.Action == "person.confirm_address" || r.Action == "account.disown")
	t.noteEmail(r.Detail["before_email"], false)
	t.noteName(r.Detail["name"])
	t.noteName(r.Detail["before_name"])
}

// trace reads a person's audit records, and those of the invitations that they accepted.
func (s *Service) trace(ctx context.Context, p records.Person) (*traces, error) {
	t := &traces{emails: map[string]bool{}, names: map[string]bool{}, orgs: map[string]bool{"": true}}
	t.noteEmail(p.Email, p.Confirmed)
	t.noteName(p.Name)
	err := s.Audit.About(ctx, p.ID, func(r audit.Record) error {
		t.noteRecord(r, p.ID)
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, join := range t.joins {
		id, _ := join.Detail["invitation"].(string)
		if id == "" {
			continue
		}
		found, _, err := s.Audit.Search(ctx, audit.Scope{Org: join.Org}, audit.Filter{Action: "invitation.create", Target: id}, audit.Page{})
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			t.noteEmail(r.Detail["email"], r.Detail["mailed"] == true) // a mailed code was available nowhere else
		}
	}
	return t, nil
}

// identify collects a person's identifiers. It leaves out an address that somebody else has now, and a name that
// another member of the same organisation has too.
func (s *Service) identify(ctx context.Context, p records.Person) (identifiers, error) {
	t, err := s.trace(ctx, p)
	if err != nil {
		return identifiers{}, err
	}
	known := identifiers{ID: p.ID, Names: map[string][]string{}}
	err = s.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		for email, confirmed := range t.emails {
			holder, found, err := records.PersonByEmail(ctx, tx, email)
			switch {
			case err != nil:
				return err
			case found && holder.ID != p.ID:
			case confirmed:
				known.Emails = append(known.Emails, email)
			default:
				known.Claimed = append(known.Claimed, email)
			}
		}
		present, err := store.Column[string](ctx, tx, `SELECT org FROM member WHERE person = $1`, p.ID)
		if err != nil {
			return err
		}
		for _, org := range present {
			t.orgs[org] = true
		}
		for org := range t.orgs {
			if org != "" || p.Admin {
				known.Orgs = append(known.Orgs, org)
			}
			if known.Names[org], err = uniqueNames(ctx, tx, org, p.ID, t.names); err != nil {
				return err
			}
		}
		return nil
	})
	return known, err
}

// uniqueNames returns those of a person's names that no other member of org has.
func uniqueNames(ctx context.Context, tx *store.Tx, org, person string, called map[string]bool) (unique []string, err error) {
	others, err := store.Column[string](ctx, tx, `SELECT person FROM member WHERE org = $1 AND person <> $2`, org, person)
	if err != nil {
		return nil, err
	}
	taken := map[string]bool{}
	for _, id := range others {
		name, err := records.PersonName(ctx, tx, id)
		if err != nil {
			return nil, err
		}
		taken[name] = true
	}
	for name := range called {
		if !taken[name] {
			unique = append(unique, name)
		}
	}
	return unique, nil
}

func (k identifiers) pseudonym() string { return records.Pseudonym(k.ID) }

// hasEmail reports whether an address counts as the person's in an organisation.
func (k identifiers) hasEmail(org, address string) bool {
	address = strings.ToLower(address)
	return slices.Contains(k.Emails, address) || slices.Contains(k.Orgs, org) && slices.Contains(k.Claimed, address)
}

// terms returns search terms. Every audit record that names the person contains at least one of them.
func (k identifiers) terms() []string {
	all := slices.Concat([]string{strings.ToLower(k.ID)}, k.Emails, k.Claimed)
	for _, called := range k.Names {
		for _, name := range called {
			if fullName.MatchString(name) {
				all = append(all, strings.ToLower(name))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

var (
	anyEmail = regexp.MustCompile(`[^\s"'<>,;:()\[\]\\@][^\s"<>,;:()\[\]\\@]*@[\pL\pN.-]*[\pL\pN]`)
	// fullName matches the names that are replaced in running text. A single word may mean something else there.
	fullName = regexp.MustCompile(`^\pL[\pL\pM.'-]*( [\pL\pM.'-]+)+$`)
)

// withoutEmails replaces the person's addresses in a text of an organisation, but not longer addresses that
// contain them. The installation's own texts cover every account, so all of the person's addresses count there.
func (k identifiers) withoutEmails(org, text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	return anyEmail.ReplaceAllStringFunc(text, func(word string) string {
		// The address may follow a sign, as in to=ann@example.com or in typographic quotes.
		previous := ' '
		for i, c := range word {
			address := word[i:]
			claimed := org == "" && slices.Contains(k.Claimed, strings.ToLower(address))
			if !continuesAddress(previous) && (claimed || k.hasEmail(org, address)) {
				return word[:i] + k.pseudonym()
			}
			previous = c
		}
		return word
	})
}

// continuesAddress reports whether c is usual in an address before its @.
func continuesAddress(c rune) bool {
	return unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune("._-+'%", c)
}

// withoutNames replaces the person's full names in a text of an organisation, where they are whole words.
func (k identifiers) withoutNames(org, text string) string {
	for _, name := range k.Names[org] {
		if !strings.Contains(text, name) || !fullName.MatchString(name) || strings.Contains(k.pseudonym(), name) {
			continue
		}
		parts := strings.Split(text, name)
		text = parts[0]
		for _, rest := range parts[1:] {
			before, _ := utf8.DecodeLastRuneInString(text)
			after, _ := utf8.DecodeRuneInString(rest)
			if unicode.IsLetter(before) || unicode.IsLetter(after) {
				text += name + rest
			} else {
				text += k.pseudonym() + rest
			}
		}
	}
	return text
}

// names reports whether an actor or target of the audit log is the person.
func names(who, person string) bool {
	return who == person || strings.HasPrefix(who, "person:") && strings.HasSuffix(who, ":"+person)
}

// personalDetails are the details that describe the target of a record if that is a person.
var personalDetails = []string{"name", "before_name", "email", "before_email", "asked_email", "subject", "program"}

// redact removes the person's data from an audit record. What they did stays.
func (k identifiers) redact(r *audit.Record) {
	about := names(r.Target, k.ID)
	if r.Seq >= k.AuditSize && !about && !names(r.Actor, k.ID) {
		return
	}
	if names(r.Actor, k.ID) || about && !strings.HasPrefix(r.Actor, "person:") && !strings.HasPrefix(r.Actor, "application:") {
		r.Address = ""
	}
	for _, key := range personalDetails {
		if value, _ := r.Detail[key].(string); about && value != "" {
			r.Detail[key] = k.pseudonym()
		}
	}
	org := string(r.Org)
	edit := func(text string) string { return k.withoutEmails(org, text) }
	// People choose their names, so a name is replaced only in prose, and never in a role, a rule or a device's id.
	if noun, _, _ := strings.Cut(r.Action, "."); noun == "incident" || r.Action == "alarm.acknowledge" {
		edit = func(text string) string { return k.withoutNames(org, k.withoutEmails(org, text)) }
	}
	r.Target = k.withoutEmails(org, r.Target)
	editStrings(r.Detail, edit)
	for _, key := range proseDetails {
		if text, ok := r.Detail[key].(string); ok {
			r.Detail[key] = k.withoutNames(org, text)
		}
	}
}

// proseDetails are the details that are free text in the records of any action.
var proseDetails = []string{"reason", "comment", "description"}

// editStrings edits all strings in decoded JSON.
func editStrings(value any, edit func(string) string) any {
	switch v := value.(type) {
	case string:
		return edit(v)
	case []any:
		for i := range v {
			v[i] = editStrings(v[i], edit)
		}
	case map[string]any:
		for key := range v {
			v[key] = editStrings(v[key], edit)
		}
	}
	return value
}
