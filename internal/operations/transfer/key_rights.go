package transfer

import (
	"bufio"
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// An API key never has more rights than its owner, and people are not imported. So an import computes each key's
// effective rights from the export, as access.Guard.KeyHolds does, and gives the key at most those.

// owners holds an export's data about API keys and their owners.
type owners struct {
	roles, teams map[string]object // by name
	principals   map[string]object // members, service accounts and keys, as the maker of a key names them
	locked       map[string]bool
	exporter     string // the person who made an export that does not say who is shut out
	now          time.Time
}

func (a *Archive) owners(now time.Time) (*owners, error) {
	o := &owners{roles: map[string]object{}, teams: map[string]object{}, principals: map[string]object{}, locked: map[string]bool{}, now: now}
	for _, index := range []struct {
		part, name string
		into       map[string]object
	}{
		{"roles", "{name}", o.roles},
		{"teams", "{id}", o.teams},
		{"members", "person:{person}", o.principals},
		{"service-accounts", "service:{id}", o.principals},
		{"api-keys", "application:{key}", o.principals},
	} {
		err := a.each(index.part, func(line object) error {
			name := line.Name(index.name)
			if index.into[name] == nil || !line.Is("builtin") { // a custom role may have a built-in one's name
				index.into[name] = line
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if a.isEarly() {
		o.exporter = a.exporter()
	}
	err := a.each("locks", func(lock object) error {
		if lock.Text("kind") == records.LockPrincipal && !lock.Expired(now) {
			o.locked[lock.Text("target")] = true
		}
		return nil
	})
	return o, err
}

// exporter returns who made the last export in the audit log as "person:ID", or "" if that is not known.
func (a *Archive) exporter() (who string) {
	f, err := a.files.Open(auditFile)
	if err != nil {
		return ""
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var line struct {
			Record struct{ Action, Actor string }
		}
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Record.Action == "org.export" {
			actor := records.ParseLogged(line.Record.Actor)
			who = actor.Kind.String() + ":" + actor.ID
		}
	}
	if lines.Err() != nil {
		return ""
	}
	return who
}

// given returns the rights that a line names by itself.
func (o *owners) given(line object) rbac.Rights {
	permissions := func(of object) rbac.Set { return rbac.Stored(strings.Join(of.Texts("permissions"), " ")) }
	rights := rbac.Rights{Set: permissions(o.roles[line.Text("role")]), Limited: line.Is("limited"), Groups: line.Texts("groups")}
	if line.Has("permissions") {
		rights.Set &= permissions(line)
	}
	return rights
}

// effective describes the rights that somebody could use on the old server.
type effective struct {
	rights  rbac.Held
	until   time.Time // when a membership ends; zero: never
	blocked string    // why the rights could not be used, or ""
}

// effectiveOf follows the chain of a key's owners. The chain may have up to depth more keys.
func (o *owners) effectiveOf(who string, depth int) effective {
	line := o.principals[who]
	isKey := strings.HasPrefix(who, "application:")
	if line == nil || isKey && depth < 0 {
		return effective{blocked: who + " was not in the organisation"}
	}
	e := effective{rights: rbac.Held{o.given(line)}, until: line.Time("expires")}
	for _, team := range line.Texts("teams") {
		e.rights = append(e.rights, o.given(o.teams[team]))
	}
	if isKey && line.Has("maker") {
		e = o.effectiveOf(line.Text("maker"), depth-1)
		e.rights = e.rights.Within(o.given(line))
	}
	switch {
	case line.Is("disabled"):
		e.blocked = who + " was disabled"
	case o.locked[who] || line.Is(shutOutField):
		e.blocked = who + " was locked out"
	case line.Expired(o.now):
		e.blocked = "the membership of " + who + " has ended"
	case strings.HasPrefix(who, "person:") && !line.Has(shutOutField) && who != o.exporter:
		e.blocked = "this older export does not say whether the server had locked out " + who
	}
	return e
}

// request returns the request that creates a key with no more rights than it had, and a note if those differ from the key's line.
func (o *owners) request(key object) (request object, note string) {
	request = key.Only("name", "role", "permissions", "limited", "groups")
	own, had := o.given(key), o.effectiveOf("application:"+key.Text("key"), records.MaxMakers)
	rights := records.Widest(had.rights)
	if service, ok := strings.CutPrefix(key.Text("maker"), "service:"); ok {
		request, rights = request.With("service", service), own // which goes on limiting it
	}
	switch {
	case rights.Set == 0: // an empty list would stand for all permissions
		had.blocked = cmp.Or(had.blocked, "it had no rights left")
	case !rights.Covers(own):
		note = "is cut down to rights that its owner had"
		request = request.With("permissions", rights.Set.Names()).With("limited", rights.Limited).With("groups", append([]string{}, rights.Groups...))
	case key.Has("permissions"): // its role may have lost some of them
		request = request.With("permissions", own.Set.Names())
	}
	if had.until.After(o.now) {
		request = request.With("expires", had.until)
		note = cmp.Or(note, "ends when its owner's membership would have")
	}
	if had.blocked != "" && !key.Is("disabled") {
		note = "is disabled, because " + had.blocked
	}
	return request.With("disabled", had.blocked != ""), note
}
