package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

const (
	refusalsPath   = "/refusals"
	typeTopicsPage = "/devices/types/topics"
	// recentRefusal is for how long a refusal explains why a device is silent.
	recentRefusal = 15 * time.Minute
	// maxSuspects is how many unknown clients are shown beside one that is awaited.
	maxSuspects = 5
)

// A refusalsPage shows why clients were refused. With Who, it shows that client, and unknown clients that may be the same one.
type refusalsPage struct {
	frame
	Who, Search string
	Known       []refusalRow
	Unknown     []refusalRow
	Crowded     bool // older ones may have been forgotten
}

// A refusalRow is a refusal with what to do about it.
type refusalRow struct {
	refusal.Refusal
	Name, Remedy string
	Links        []tab
}

// Self returns the address from which the page refreshes.
func (p refusalsPage) Self() string {
	return pageOf(refusalsPath, p.Org.ID, "who", p.Who, "q", p.Search)
}

func (s *server) showRefusals(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	ctx := r.Context()
	p := refusalsPage{frame: f, Who: r.FormValue("who"), Search: strings.TrimSpace(r.FormValue("q"))}
	var who auth.Principal
	if p.Who != "" {
		if who, err = records.ParseWhoIn(f.Org.ID, p.Who); err != nil {
			return err
		}
	}
	var known, unknown []refusal.Refusal
	if f.Org.ID != "" || !actor.Admin {
		if known, err = s.registry.Verifier.RefusedLately(ctx, actor, f.Org.ID, who); err != nil {
			return err
		}
	}
	unknown, err = s.registry.Verifier.RefusedStrangers(ctx, actor)
	if optional(err) != nil {
		return err
	}
	if p.Who != "" {
		if unknown, err = s.suspects(ctx, actor, f.Org.ID, unknown); err != nil {
			return err
		}
	}
	p.Known, p.Unknown, p.Crowded = p.rows(known), p.rows(unknown), refusal.Crowded(known) || refusal.Crowded(unknown)
	return s.render(w, r, http.StatusOK, "refusals.html", p)
}

// suspects returns the latest of some strangers, and of the unknown names in an organisation.
func (s *server) suspects(ctx context.Context, actor iam.Actor, org auth.OrgID, strangers []refusal.Refusal) ([]refusal.Refusal, error) {
	all, err := s.registry.Verifier.RefusedLately(ctx, actor, org, auth.Principal{})
	all = slices.DeleteFunc(all, func(x refusal.Refusal) bool { return !namesNobody(x) })
	all = slices.DeleteFunc(append(all, strangers...), func(x refusal.Refusal) bool { return time.Since(x.Last) > recentRefusal })
	slices.SortFunc(all, refusal.LatestFirst)
	return all[:min(len(all), maxSuspects)], optional(err)
}

func namesNobody(x refusal.Refusal) bool {
	return x.Reason == refusals.ErrNobody.Error() || records.ParseLogged(x.Principal).ID == ""
}

// rows explains the refusals that match the page's search.
func (p refusalsPage) rows(all []refusal.Refusal) (rows []refusalRow) {
	for _, x := range all {
		if hasWords(strings.Join([]string{x.ID, x.Principal, x.Client, x.Topic, x.Reason}, " "), p.Search) {
			rows = append(rows, p.explain(x))
		}
	}
	return rows
}

// explain says what to do about a refusal, and where.
func (f frame) explain(x refusal.Refusal) refusalRow {
	who := records.ParseLogged(x.Principal)
	row := refusalRow{Refusal: x, Name: cmp.Or(who.ID, x.Client, "No name")}
	var page tab
	switch {
	case x.Org != "" && x.Org != string(f.Org.ID):
		row.Remedy = "There is no organisation " + x.Org + ". Correct its id in the client identifier or the user name."
		return row
	case x.DiskFull:
		row.Remedy = "Nothing is wrong with the client. It can try again once the server has room."
	case x.Action == "connect":
		row.Remedy, page = f.connectRemedy(x)
	default:
		row.Remedy, page = f.topicRemedy(x, who)
	}
	var query []string
	d := records.SplitName(who.ID)
	if (page.Address == "/connect" || page.Address == typeTopicsPage) && who.Kind == auth.Device && !namesNobody(x) {
		query = []string{"type", d.Type, "id", d.ID}
	}
	if page.Address != "" && f.Offers(listedPage(page.Address)) {
		row.Links = []tab{{Words: page.Words, Address: pageOf(page.Address, f.Org.ID, query...)}}
	}
	return row
}

func (f frame) connectRemedy(x refusal.Refusal) (string, tab) {
	settings := tab{Words: "Connection settings", Address: "/connect"}
	if x.Reason == refusals.ErrNobody.Error() {
		return "Check the spelling, in which capitals count, or add a client with this name.", settings
	}
	if strings.HasPrefix(x.Reason, refusals.NoSuchOrg) {
		return "Correct the organisation's id in the client, or create an organisation with that id.", settings
	}
	switch refusals.RefusalClass(x.Class) {
	case refusal.NoTLS:
		return "Turn TLS on in the client, as with mqtts:// or WiFiClientSecure. There is no port without it.", settings
	case refusal.Distrust:
		return "Give the client the server's ca.pem, connect by a name that the server's certificate has, and set the client's clock.", settings
	case refusal.Handshake:
		return "The client needs TLS 1.2 or newer and the server's ca.pem. If it shows a certificate, that must be valid.", settings
	case refusals.RefusedCredential:
		return "It reaches the server, but is not let in. If its token is lost or has expired, create a new one and put it on the device.", settings
	case refusals.RefusedCertificate:
		return "Its certificate is not valid for it. Enrol the device again.", tab{Words: "Certificates", Address: "/certificates"}
	case refusals.RefusedNetwork:
		return "Allow its address in the network rules, or connect it from an allowed network.", tab{Words: "Network rules", Address: "/settings/networks"}
	case refusals.RefusedPolicy:
		return "Give the device what the connection policy asks for, or relax the policy for its type.", tab{Words: "Policies", Address: "/settings/policies"}
	case refusals.RefusedDisabled:
		return "It was disabled when it last tried. It can connect once it and its organisation are enabled.", tab{}
	case refusals.RefusedMalformed:
		return "Check the client identifier, user name and password in the device's settings. Many libraries make up an identifier.", settings
	case refusals.RefusedLimit:
		return "Raise that limit, or disconnect other clients.", tab{Words: "Limits", Address: "/limits"}
	case refusals.RefusedAttempts:
		return "Correct or stop the client at this address that has wrong credentials, and wait some minutes.", tab{}
	case refusals.RefusedUnchecked:
		return "The server could not check its credentials. The device only needs to try again.", tab{}
	}
	return "A lock or a rule of the organisation kept it out when it last tried.", tab{}
}

func (f frame) topicRemedy(x refusal.Refusal, who auth.Principal) (string, tab) {
	typ, _ := who.TypeAndID()
	watsonDevice := who.Kind == auth.Device && f.topics.UsesStandard(typ)
	switch {
	case x.Schema != "":
		return "Correct what it sends, or the schema of its type.", tab{Words: "Types", Address: "/devices/types"}
	case x.FullOwner != "":
		return "Connect the client whose queue is full, or delete its session.", tab{Words: "Clients", Address: "/clients"}
	case x.Topic == "":
		return "", tab{}
	case watsonDevice && x.Action == "publish" && !strings.HasPrefix(x.Topic, "iot-2/evt/"):
		return "A device sends its readings to iot-2/evt/status/fmt/json. For other topics, give its type a mapping.",
			tab{Words: "The topics of its type", Address: typeTopicsPage}
	case watsonDevice && x.Action != "publish":
		return "A device gets its commands from iot-2/cmd/+/fmt/+.", tab{}
	case watsonDevice:
		return "", tab{} // the reason is about the message
	case who.Kind == auth.Device:
		const remedy = "Give its type a template for this topic, and confine a device's own credential to its own topics. Or add a shared rule."
		return remedy, tab{Words: "The topics of its type", Address: typeTopicsPage}
	case who.Kind == auth.User:
		return "If it should have this topic, add a rule for it to the user.", tab{Words: "MQTT users", Address: "/users"}
	}
	return "Its page shows which topics it may use, and by which rules.", tab{}
}

// hasWords reports whether each word of a query occurs in a text, in any letter case.
func hasWords(text, query string) bool {
	text = strings.ToLower(text)
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}
