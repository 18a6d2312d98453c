package access

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// maxAssets bounds the keys and links that are checked after each step. Of those that have ended, the oldest are forgotten.
const maxAssets = 8

func (f *firm) note(format string, args ...any) {
	f.trace = append(f.trace, fmt.Sprintf(format, args...))
}

func (f *firm) chance(oneIn int) bool { return f.random.IntN(oneIn) == 0 }

func (f *firm) step() {
	steps := []struct {
		weight int
		do     func(*colleague)
	}{
		{10, f.signIn}, {3, f.makeKey}, {2, f.makeLink}, {2, f.regroup}, {8, f.editMember},
		{2, f.remove}, {1, f.leave}, {4, f.readmit}, {2, f.editProvider}, {1, f.remakeProvider}, {1, f.stepDown},
	}
	var weighted []func(*colleague)
	for _, s := range steps {
		weighted = append(weighted, slices.Repeat([]func(*colleague){s.do}, s.weight)...)
	}
	weighted[f.random.IntN(len(weighted))](f.colleagues[f.random.IntN(len(f.colleagues))])
}

// person returns the id of a colleague's membership, or "".
func (f *firm) person(c *colleague) string {
	return f.operator.try("GET /members/"+c.name+"@example.com", nil).text("person")
}

func (c *colleague) sit(a *account) {
	c.seats = append(c.seats[max(0, len(c.seats)-1):], &seat{account: a})
}

func (f *firm) signIn(c *colleague) {
	if c.invited {
		f.invite(c)
		return
	}
	f.note("%s signs in with %v", c.name, c.groups)
	claims := object{"sub": "id-" + c.name, "name": c.name, "email": c.name + "@example.com", "email_verified": true, "groups": c.groups}
	f.directory.Set(claims, nil, nil, nil, nil)
	a := f.throughProvider(c.name)
	isEntitled := f.settings["disabled"] != true && c.decided.ceiling().hall &&
		slices.ContainsFunc(f.settings["roles"].([]object), func(g object) bool { return slices.Contains(c.groups, g["group"].(string)) })
	f.expect((a != nil) == isEntitled, fmt.Sprintf("%s gets in: %v, with %+v and %v", c.name, a != nil, c.decided, f.settings))
	if a == nil {
		f.happened["sign-in is refused"]++
		return
	}
	c.sit(a)
}

// throughProvider goes the browser's way to the provider and back. It returns nil if that is refused.
func (f *firm) throughProvider(name string) *account {
	a := &account{site: f.site, name: name}
	begun, err := f.http.Do(a.newRequest(http.MethodGet, "/sign-in/with/"+f.org+"/staff", nil))
	require.OK(f.t, err)
	require.OK(f.t, begun.Body.Close())
	if begun.StatusCode != http.StatusSeeOther {
		return nil
	}
	browser := *f.directory.Client()
	browser.CheckRedirect = f.http.CheckRedirect
	answered, err := browser.Get(begun.Header.Get("Location"))
	require.OK(f.t, err)
	require.OK(f.t, answered.Body.Close())
	back, err := url.Parse(answered.Header.Get("Location"))
	require.OK(f.t, err)
	a.cookie = begun.Cookies()[0]
	finished := f.send(a.newRequest(http.MethodGet, back.RequestURI(), nil))
	if !finished.ok() {
		return nil
	}
	a.bearer = finished.cookies[len(finished.cookies)-1].Value
	a.person = a.succeeds("GET /api/v1/me", nil).text("id")
	return a
}

// invite brings somebody in who is no member, with the account that they have had before.
func (f *firm) invite(c *colleague) {
	if f.person(c) != "" {
		return
	}
	f.note("%s is invited", c.name)
	code := f.operator.invite(c.name, object{"role": "manager"})
	c.decided = decisions{}
	if len(c.seats) == 0 {
		c.sit(f.join(code, c.name))
		return
	}
	c.seats[0].succeeds("POST /api/v1/me/memberships", object{"code": code})
}

// add keeps an asset, if there is room or one that has ended makes some.
func (f *firm) add(a *asset) {
	if len(f.assets) >= maxAssets {
		i := slices.IndexFunc(f.assets, func(a *asset) bool { return a.isEnded || a.holder == nil })
		if i < 0 {
			return
		}
		f.assets[i].disconnect()
		f.assets = slices.Delete(f.assets, i, i+1)
	}
	f.assets = append(f.assets, a)
}

func (f *firm) makeKey(c *colleague) {
	if len(c.seats) == 0 {
		return
	}
	s := c.seats[len(c.seats)-1]
	rights := object{"role": "manager"}
	if c.decided.limited {
		rights = limitedTo(rights, "hall")
	}
	if made := s.try("POST /apps", rights); made.ok() {
		f.note("%s makes the key %s", c.name, made.text("key"))
		f.add(&asset{id: made.text("key"), holder: c, person: s.person, key: f.keyIn(made)})
	}
}

func (f *firm) pathOf(address string) string {
	parsed, err := url.Parse(address)
	require.OK(f.t, err)
	return parsed.Path
}

func (f *firm) makeLink(c *colleague) {
	if len(c.seats) == 0 {
		return
	}
	s := c.seats[len(c.seats)-1]
	if made := s.try("POST "+f.board+"/links", object{"group": "hall"}); made.ok() {
		f.note("%s makes the link %s", c.name, made.text("id"))
		f.add(&asset{id: made.text("id"), holder: c, person: s.person, address: f.pathOf(made.text("url"))})
	}
}

func (f *firm) regroup(c *colleague) {
	choices := [][]string{{"ops"}, {"ops", "interns"}, {"ops", "board"}, {"interns"}, {}}
	c.groups = choices[f.random.IntN(len(choices))]
	f.note("%s is now in %v at the provider", c.name, c.groups)
}

// editMember makes one decision about a colleague, or more often takes one back.
func (f *firm) editMember(c *colleague) {
	path := "/members/" + c.name + "@example.com"
	before := f.operator.try("GET "+path, nil)
	if !before.ok() {
		return
	}
	restricts, after := f.chance(3), c.decided
	var change object
	switch f.random.IntN(4) {
	case 0:
		change, after.suspended = object{"disabled": restricts}, restricts
	case 1:
		change, after.limited = object{"limited": false}, restricts
		if restricts {
			change = object{"limited": true, "groups": []string{"hall"}}
		}
	case 2:
		change, after.ended = object{"expires": time.Time{}}, restricts
		if restricts {
			change = object{"expires": time.Now().Add(-time.Hour)}
		}
	default:
		change = object{"role": "manager"}
		if restricts {
			change = object{"role": "viewer"}
		}
		after.lowered = restricts && (c.decided.lowered || before.text("role") != "viewer") // the role that they have is no decision
	}
	x := f.operator.try("PATCH "+path, change)
	f.note("%s: %v: %d", c.name, change, x.status)
	f.expect(x.ok() || !restricts && strings.Contains(x.body, "provider decides"), "an edit is refused only where the provider decides: "+x.body)
	if x.ok() {
		c.decided = after
	}
}

// endAssets notes that a person's keys and links have ended for good.
func (f *firm) endAssets(person string) {
	for _, a := range f.assets {
		if a.person == person {
			a.isEnded = true
		}
	}
}

func (f *firm) remove(c *colleague) {
	member := f.operator.try("GET /members/"+c.name+"@example.com", nil)
	if !member.ok() {
		return
	}
	var was listed
	require.OK(f.t, json.Unmarshal([]byte(member.body), &was))
	removal := object{"default": "end"}
	if !f.chance(3) {
		renews := f.chance(2)
		removal = object{"default": "hand_over", "new_tokens": renews, "keep_tokens": !renews}
	}
	f.note("%s is removed: %v", c.name, removal)
	var result struct {
		Items []struct{ Item, Result, Token string }
	}
	require.OK(f.t, json.Unmarshal([]byte(f.operator.succeeds("POST /members/"+c.name+"@example.com/removal", removal).body), &result))
	c.decided = decisions{removed: true}
	f.happened["removal"]++

	var renewed []*asset
	for _, item := range result.Items {
		_, id, _ := strings.Cut(item.Item, ":")
		i := slices.IndexFunc(f.assets, func(a *asset) bool { return a.id == id && !a.isEnded })
		if i < 0 || item.Result == "ended" {
			continue
		}
		a := f.assets[i]
		if item.Result == "handed_over" { // or else it is kept: the owner has it from an earlier removal of the same person
			a.holder, a.person, a.ceiling = nil, f.operator.person, was.rights()
		}
		if item.Token == "" {
			continue
		}
		fresh := &asset{id: id, person: a.person, ceiling: a.ceiling}
		if a.key != nil {
			fresh.key = &account{site: f.site, name: id, key: id, token: item.Token}
		} else {
			fresh.address = f.pathOf(item.Token)
		}
		a.isEnded = true // the secret that the leaver knows
		renewed = append(renewed, fresh)
	}
	f.endAssets(was.Person)
	for _, a := range renewed {
		f.add(a)
	}
}

// isRestricted reports whether the list shows a restriction of a member from the provider.
func (f *firm) isRestricted(person string) bool {
	m := f.operator.succeeds("GET /members/"+person, nil)
	terms, _ := m.field("single_sign_on").(object)
	return m.field("disabled") == true || m.field("limited") == true || terms["role_limit"] != nil || terms["end"] != nil
}

// leave has a colleague remove themselves, which must not rid them of a restriction.
func (f *firm) leave(c *colleague) {
	if len(c.seats) == 0 || f.person(c) == "" {
		return
	}
	s := c.seats[len(c.seats)-1]
	isRestricted := f.isRestricted(f.person(c))
	if !s.try("POST /members/"+s.person+"/removal", object{"default": "end"}).ok() {
		return
	}
	f.note("%s leaves", c.name)
	f.expect(isRestricted || c.invited || c.decided == decisions{}, fmt.Sprintf("the list shows the restrictions %+v", c.decided))
	c.decided = decisions{removed: isRestricted}
	f.endAssets(s.person)
}

func (f *firm) readmit(c *colleague) {
	if c.invited || !c.decided.removed {
		return
	}
	f.note("%s is readmitted", c.name)
	f.operator.succeeds("DELETE /removed-members/"+c.name+"@example.com", nil)
	c.decided = decisions{}
}

// someMapping returns roles for the provider's groups, in some order.
func (f *firm) someMapping() []object {
	mapping := []object{{"group": "board", "role": "owner"}, {"group": "ops", "role": "manager"}, {"group": "interns", "role": "viewer"}}
	if f.chance(6) {
		mapping[1]["role"] = "viewer"
	}
	f.random.Shuffle(len(mapping), func(i, j int) { mapping[i], mapping[j] = mapping[j], mapping[i] })
	return mapping[:len(mapping)-f.random.IntN(5)/4]
}

// changeProvider runs a change, and checks that it touches exactly those whom its preview names.
func (f *firm) changeProvider(proposal object, change func()) {
	var preview struct {
		Items []struct{ Person, Loses string }
	}
	require.OK(f.t, json.Unmarshal([]byte(f.operator.succeeds("POST /sign-in-providers/staff/preview", proposal).body), &preview))
	named := map[string]bool{}
	for _, loss := range preview.Items {
		named[loss.Person] = true
	}
	before := f.list("/members")
	change()
	after := f.list("/members")
	for _, m := range before {
		isUntouched := slices.ContainsFunc(after, func(x listed) bool { return reflect.DeepEqual(x, m) })
		f.expect(m.State != "enabled" || isUntouched != named[m.Person], fmt.Sprintf("%+v is untouched: %v, and the preview says %+v", m, isUntouched, preview))
		for _, c := range f.colleagues {
			for _, s := range c.seats {
				s.mayHaveEnded = s.mayHaveEnded || s.person == m.Person && (named[m.Person] || m.State != "enabled")
			}
		}
	}
	for _, c := range f.colleagues { // nor does it name those who are no members any more
		for _, s := range c.seats {
			s.mayHaveEnded = s.mayHaveEnded || !c.invited && !slices.ContainsFunc(before, func(m listed) bool { return m.Person == s.person })
		}
	}
}

func (f *firm) editProvider(*colleague) {
	settings := maps.Clone(f.settings)
	settings["disabled"] = f.settings["disabled"] != true && f.chance(8)
	settings["roles"], settings["days"] = f.someMapping(), 1+f.random.IntN(90)
	f.note("the provider becomes %v, disabled: %v", settings["roles"], settings["disabled"])
	f.changeProvider(object{"settings": settings}, func() { f.operator.succeeds("PUT /sign-in-providers/staff", settings) })
	f.settings = settings
}

func (f *firm) remakeProvider(*colleague) {
	if !f.chance(2) {
		return
	}
	f.note("the provider is deleted and added again")
	for _, c := range f.colleagues {
		if person := f.person(c); !c.invited && person != "" {
			isRestricted := f.isRestricted(person)
			f.expect(isRestricted || c.decided == decisions{}, fmt.Sprintf("the list shows the restrictions %+v", c.decided))
			c.decided = decisions{removed: isRestricted}
			f.endAssets(person)
		}
	}
	f.changeProvider(object{}, func() { f.operator.succeeds("DELETE /sign-in-providers/staff", nil) })
	delete(f.settings, "disabled")
	f.operator.succeeds("PUT /sign-in-providers/staff", f.settings)
}

// stepDown has the only owner who does not depend on the provider try to go.
func (f *firm) stepDown(*colleague) {
	f.note("the owner tries to step down")
	f.operator.isRefused("PATCH /members/"+f.operator.person, object{"role": "manager"}, "would have no owner")
	f.operator.isRefused("POST /members/"+f.operator.person+"/removal", object{"default": "end"}, "would have no owner")
}
