package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A connectPage tells how to connect to an organisation, with lines to copy.
type connectPage struct {
	frame
	howTo
	Server       Server
	Fingerprints []string // of the authorities in Server.Authority
	Rows         []records.Device
}

// A howTo is how one client connects, with each kit: part "how to".
type howTo struct {
	Client client
	Kits   []filledIn
}

// A filledIn is a kit with its snippet.
type filledIn struct {
	kit
	Snippet string
}

// connect shows how a device or an MQTT user connects: the one that the request names,
// or the first. It knows no secret.
func (s *server) connect(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := connectPage{frame: f, Server: s.reached()}
	if p.Org.ID == "" {
		return errs.E(errs.NotFound, "There is no organisation to connect to yet.")
	}
	if p.Fingerprints, err = fingerprints(p.Server.Authority); err != nil {
		return err
	}
	q, c := r.URL.Query(), newClient(p.Server, p.Org)
	if err := copied(q.Get("type"), q.Get("id")); err != nil {
		return err
	}
	if unusual := copied(q.Get("user")); unusual != nil {
		if _, err := s.registry.Users.User(r.Context(), actor, p.Org.ID, q.Get("user")); err != nil {
			return unusual // a link cannot make up such a name
		}
	}
	typ, id := q.Get("type"), q.Get("id")
	showsDevice := q.Get("user") == "" && p.Org.Watson
	if showsDevice && id == "" && p.May("device:read") {
		if p.Rows, _, err = s.registry.Devices.Devices(r.Context(), actor, p.Org.ID, devices.DeviceFilter{}, iam.Page{Limit: 1}); err != nil {
			return err
		}
		if len(p.Rows) > 0 {
			typ, id = p.Rows[0].Type, p.Rows[0].ID
		}
	}
	if showsDevice && id == "" || id != "" && p.topics.UsesStandard(typ) {
		c = c.device(cmp.Or(typ, "TYPE"), cmp.Or(id, "DEVICE"))
	} else if typ != "" && id != "" {
		topics := p.topicsOf(records.Device{Type: typ, ID: id})
		c = c.mappedDevice(typ, id, s.username(r.Context(), p.Org.ID, typ+":"+id), topics)
	} else {
		name := cmp.Or(q.Get("user"), "USER")
		c = c.user(name, s.username(r.Context(), p.Org.ID, name), p.Org)
		c = c.withTopics(s.mappedTopicsOfUser(r.Context(), actor, p.frame, c.ID))
	}
	if p.howTo, err = newHowTo(c); err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "connect.html", p)
}

// mappedTopicsOfUser returns the topics on which an MQTT user's messages count as a device's:
// those of the device with its name, or else those of the first type with a mapping.
func (s *server) mappedTopicsOfUser(ctx context.Context, actor iam.Actor, f frame, name string) []deviceTopic {
	types := f.topics.Mapped()
	if f.Org.Hemtjanst || len(types) == 0 {
		return nil
	}
	for _, typ := range types {
		if d, err := s.registry.Devices.Device(ctx, actor, f.Org.ID, typ, name); err == nil {
			return f.topicsOf(d)
		}
	}
	return f.topicsOf(records.Device{Type: types[0], ID: name})
}

// copied refuses what cannot be the name of a device or of an MQTT user: a link must not
// lead to lines that somebody copies and that do something else.
func copied(names ...string) error {
	for _, name := range names {
		if strings.TrimFunc(name, func(c rune) bool {
			return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune("._@-", c)
		}) != "" {
			return errs.E(errs.Invalid, "A name has letters, digits, dots, underscores, @ and hyphens only.")
		}
	}
	return nil
}

// newHowTo returns how c connects.
func newHowTo(c client) (h howTo, err error) {
	h.Client = c
	for _, k := range kits {
		if k.Devices && (c.Device == "" || c.OwnTopics) {
			continue
		}
		text, err := k.snippet(c)
		if err != nil {
			return h, err
		}
		h.Kits = append(h.Kits, filledIn{k, text})
	}
	return h, nil
}

// fingerprints returns the SHA-256 sums of certificates, as browsers show them.
func fingerprints(authority []byte) (all []string, err error) {
	for {
		var b *pem.Block
		if b, authority = pem.Decode(authority); b == nil {
			return all, nil
		}
		sum := sha256.Sum256(b.Bytes)
		all = append(all, strings.ReplaceAll(fmt.Sprintf("% X", sum[:]), " ", ":"))
	}
}
