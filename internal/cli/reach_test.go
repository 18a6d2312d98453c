package cli

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// Each group has one device of the same name. A set of them is written like "ac".
const reachGroups = "abc"

func isSubset(some, all string) bool {
	return !strings.ContainsFunc(some, func(group rune) bool { return !strings.ContainsRune(all, group) })
}

// A reachWorld has people with teams, and an API key and a route of each person.
type reachWorld struct {
	*site
	random *rand.Rand
	tokens map[string]string // by "member NAME" and "key NAME"
	keys   map[string]string // by the name of the person who made it
	own    map[string]string // the devices that were last named for a member, a key or a route
}

var reachPeople = []string{"ann", "bo", "cy"}

func newReachWorld(t *testing.T, seed uint64) *reachWorld {
	w := &reachWorld{site: newSite(t), random: rand.New(rand.NewPCG(seed, 1)), tokens: map[string]string{}, keys: map[string]string{}, own: map[string]string{}}
	w.must("type", "create", "pump")
	for _, group := range strings.Split(reachGroups, "") {
		w.must("device", "create", "pump:"+group)
		w.must("group", "create", group)
		w.must("group", "add", group, "pump:"+group)
	}
	w.must("team", "set", "all", "--role", "member")
	w.must("team", "set", "some", "--role", "member", "--group", "c")
	for i, name := range reachPeople {
		groups := reachGroups[:i+1]
		limit := object{"role": "manager", "limited": true, "groups": strings.Split(groups, "")}
		_, token := w.join(name, maps.Clone(limit))
		key := w.mustCall(token, http.MethodPost, "~/apps", limit)
		w.mustCall(token, http.MethodPost, "~/routes", object{"name": name, "from": "iot-2/type/+/id/+/evt/+/fmt/+", "to": closedURL})
		w.keys[name] = textOf(key["key"])
		w.tokens["member "+name], w.tokens["key "+name] = token, w.keys[name]+" "+textOf(key["token"])
		w.own["member "+name], w.own["key "+name], w.own["route "+name] = groups, groups, groups
	}
	return w
}

const waits = "-"

// observe returns the devices that each member and key lists, and those whose events each route would deliver.
func (w *reachWorld) observe() map[string]string {
	reach := map[string]string{}
	for who, token := range w.tokens {
		answer, _ := w.callAs(token, http.MethodGet, "~/devices?type=pump", nil)
		for _, item := range itemsOf(answer["items"]) {
			reach[who] += textOf(objectOf(item)["id"])
		}
	}
	for _, name := range reachPeople {
		if objectOf(w.mustCall(w.token, http.MethodGet, "~/routes/"+name, nil)["status"])["state"] == "denied" {
			reach["route "+name] = waits
			continue
		}
		for _, device := range strings.Split(reachGroups, "") {
			sample := object{"payload": "{}", "topic": "iot-2/type/pump/id/" + device + "/evt/x/fmt/json"}
			trial := w.mustCall(w.token, http.MethodPost, "~/routes/"+name+"/test", sample)
			if !strings.Contains(fmt.Sprint(trial), "beyond the route's") {
				reach["route "+name] += device
			}
		}
	}
	return reach
}

// drawLimit returns flags that name some devices.
func (w *reachWorld) drawLimit() (flags, devices string) {
	devices = []string{"a", "b", "c", "ab", "bc", reachGroups}[w.random.IntN(6)]
	if devices == reachGroups {
		return " --limited=false", devices
	}
	return " --group " + strings.Join(strings.Split(devices, ""), ","), devices
}

// draw returns a command of the owner, and whose devices it names.
func (w *reachWorld) draw() (line, subject, devices string) {
	name, team := reachPeople[w.random.IntN(len(reachPeople))], []string{"all", "some"}[w.random.IntN(2)]
	address, role := name+"@example.test", []string{"manager", "owner"}[w.random.IntN(2)]
	consent := []string{"", "", " --beyond-groups"}[w.random.IntN(3)]
	limit, devices := w.drawLimit()
	switch w.random.IntN(12) {
	case 0, 1:
		return "member set " + address + limit + consent, "member " + name, devices
	case 2:
		return "app set " + w.keys[name] + limit, "key " + name, devices
	case 3:
		return "route set " + name + limit, "route " + name, devices
	}
	return []string{
		"team add " + team + " " + address + consent,
		"team remove " + team + " " + address,
		"team set " + team + limit + consent,
		"team set " + team + " --role " + role,
		"member set " + address + " --role " + role,
		"app set " + w.keys[name] + " --role " + role,
		"route set " + name + " --password-stdin",
		"route set " + name,
	}[w.random.IntN(8)], "", ""
}

// After each of many random changes, the devices that everybody really has are compared with those before it.
func TestReachChangesOnlyByAChoiceThatNamesIt(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	w := newReachWorld(t, 1)
	before, seen := w.observe(), map[string]int{}
	for step := range 250 {
		line, subject, named := w.draw()
		output, ok := w.run(strings.Fields(line)...)
		after := w.observe()
		switch {
		case !ok && (!strings.Contains(output, "--beyond-groups") || strings.Contains(line, "--beyond-groups") || !maps.Equal(before, after)):
			t.Fatalf("step %d, %s: refused with %q, and %v becomes %v", step, line, output, before, after)
		case !ok:
			seen["refusal"]++
		case subject != "":
			w.own[subject] = named
		}
		for _, who := range slices.Sorted(maps.Keys(w.own)) {
			kind, name, _ := strings.Cut(who, " ")
			var isRight bool
			switch kind {
			case "route": // all of its devices, or it waits
				isRight = after[who] == w.own[who] || after[who] == waits && !isSubset(w.own[who], after["member "+name])
			case "key":
				isRight = isSubset(after[who], w.own[who])
			default:
				isRight = isSubset(after[who], before[who]+w.own[who]) || strings.Contains(line, "--beyond-groups")
				shown, _ := w.run("member", "show", name+"@example.test")
				if strings.Contains(shown, "through the team") == isSubset(after[who], w.own[who]) {
					t.Fatalf("step %d, %s: %s has %q and was given %q, but member show says:\n%s", step, line, who, after[who], w.own[who], shown)
				}
			}
			if !isRight {
				t.Fatalf("step %d, %s: %s had %q, was given %q, and has %q", step, line, who, before[who], w.own[who], after[who])
			}
			seen[after[who]]++
		}
		before = after
	}
	if seen["refusal"] == 0 || seen[waits] == 0 {
		t.Errorf("the run lacks a refusal or a waiting route: %v", seen)
	}
}
