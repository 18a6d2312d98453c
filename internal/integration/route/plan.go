package route

import (
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

const (
	maxAddress  = 2000
	maxPassword = 8000
	maxCA       = 16000
	topicScheme = "topic:"
	defaultRole = "keepmq" // in PostgreSQL
)

// A plan is a Spec that has been checked.
type plan struct {
	spec Spec // with the credentials taken out of its URL

	filter   topic.Filter // what it reads, unless it is inbound
	inbound  *remote
	topic    *template // where it writes: a topic, or else outbound
	outbound *remote

	program program
	earlier []revision // for messages that were waiting at an edit
}

// A remote is a system that a route reads from or writes to.
type remote struct {
	kind   destination.Kind
	config destination.Config // without Route and Dial
}

func newPlan(spec Spec) (*plan, error) {
	spec.Options.CA = string(textfile.PEM([]byte(spec.Options.CA)))
	if !safetext.IsLine(spec.Options.Username, 256) || len(spec.Password.Reveal()) > maxPassword || len(spec.Options.CA) > maxCA {
		return nil, errs.E(errs.Invalid, "username may have 256 characters on one line, password %d bytes and ca %d bytes", maxPassword, maxCA)
	}
	spec.Options.Certificate = string(textfile.PEM([]byte(spec.Options.Certificate)))
	spec.Key = secret.New(string(textfile.PEM([]byte(spec.Key.Reveal()))))
	if len(spec.Options.Certificate) > maxCA || len(spec.Key.Reveal()) > maxCA {
		return nil, errs.E(errs.Invalid, "certificate and key may have %d bytes each", maxCA)
	}
	if spec.Key.Reveal() != "" && spec.Options.Certificate == "" {
		return nil, errs.E(errs.Invalid, "key needs its certificate; give the route that too (--client-cert)")
	}
	p := &plan{spec: spec}
	var bad iam.Mistakes
	bad.Add(p.parseFrom())
	bad.Add(p.parseTo())
	var err error
	p.program, err = compile(spec.Where, spec.Transform)
	bad.Add(err)
	return p, bad.Err()
}

func (p *plan) parseFrom() (err error) {
	from := p.spec.From
	if from == "" || len(from) > maxAddress {
		return errs.E(errs.Invalid, "from must be a topic filter such as #, of at most %d bytes", maxAddress)
	}
	if strings.Contains(from, "://") {
		p.inbound, err = p.parseRemote("from", &p.spec.From)
		return err
	}
	if strings.HasPrefix(from, "$") && !auth.IsAWS(from) {
		return errs.E(errs.Invalid, "from cannot begin with $: a route reads neither shared subscriptions nor the server's statistics; only $aws/ is allowed")
	}
	p.filter, err = topic.ParseFilter(from)
	if err != nil {
		return errs.Wrap(errs.Invalid, err, "from is not a topic filter: + must be a whole level, and # the whole last one")
	}
	return nil
}

func (p *plan) parseTo() (err error) {
	if len(p.spec.To) > maxAddress {
		return errs.E(errs.Invalid, "to may have %d bytes", maxAddress)
	}
	text, isTopic := strings.CutPrefix(p.spec.To, topicScheme)
	switch {
	case !isTopic && p.inbound != nil:
		return errs.E(errs.Invalid, "to must be a topic if from is a URL, as in topic:commands/{device}")
	case p.inbound != nil && p.spec.Options.Delivery == destination.ExactlyOnce:
		return errs.E(errs.Invalid, "a route from Kafka delivers at least once; leave delivery out")
	case !isTopic:
		p.outbound, err = p.parseRemote("to", &p.spec.To)
		return err
	case p.inbound == nil && (p.spec.Options != destination.Options{} || p.spec.Password.Reveal() != ""):
		return errs.E(errs.Invalid, "a route between topics takes no credentials, table, layout or other options of a destination")
	}
	p.topic, err = parseTemplate(text)
	return err
}

// parseRemote checks a URL, and moves a user name and a password from it into the spec.
func (p *plan) parseRemote(field string, address *string) (*remote, error) {
	parse := url.Parse
	isPostgres := kindOf(*address).Name == postgres.Kind.Name
	if isPostgres {
		parse = postgres.ParseURL
	}
	u, err := parse(*address)
	if err != nil || u.Host == "" && !isPostgres { // the error would quote the URL, and so its password
		return nil, errs.E(errs.Invalid, "%s must look like SCHEME://HOST/PATH%s; write special characters in a password as %%XX", field, orTopic(field))
	}
	i := slices.IndexFunc(kinds, func(k destination.Kind) bool { return slices.Contains(k.Schemes, u.Scheme) })
	if i < 0 {
		return nil, errs.E(errs.Invalid, "%s: there is no destination %.20q; use one of %s%s", field, u.Scheme, schemes(), orTopic(field))
	}
	if field == "from" && kinds[i].NewSource == nil {
		return nil, errs.E(errs.Invalid, "from: a route cannot read from %s; use a topic filter or a kafka:// URL", kinds[i].Name)
	}
	if u.User != nil {
		p.spec.Options.Username = u.User.Username()
		if password, ok := u.User.Password(); ok {
			p.spec.Password = secret.New(password)
		}
		u.User = nil
		*address = u.String()
	}
	if isPostgres && p.spec.Options.Username == "" {
		p.spec.Options.Username = defaultRole
	}
	r := &remote{kinds[i].With(p.spec.Options), destination.Config{URL: u, Options: p.spec.Options, Secret: p.spec.Password, Key: p.spec.Key}}
	return r, r.kind.Check(r.config)
}

func orTopic(field string) string {
	if field == "to" {
		return ", or topic:TOPIC"
	}
	return ""
}

// remote returns the other system, or nil for a route between topics.
func (p *plan) remote() *remote {
	if p.inbound != nil {
		return p.inbound
	}
	return p.outbound
}

// place returns the destination.Config.Place that the route writes to, or "" for a topic.
func (p *plan) place() string {
	if p.outbound == nil {
		return ""
	}
	return p.outbound.config.Place()
}

// needsReadings reports whether the destination stores readings in place of payloads.
func (p *plan) needsReadings() bool {
	to := p.outbound
	return to != nil && to.kind.NeedsReadings != nil && to.kind.NeedsReadings(to.config.Options)
}

// shown returns the spec as anybody may see it.
func (p *plan) shown() Spec {
	spec := p.spec
	spec.Password, spec.Key = secret.String{}, secret.String{}
	if p.inbound != nil {
		spec.From = p.inbound.shown()
	}
	if p.outbound != nil {
		spec.To = p.outbound.shown()
	}
	return spec
}

// shown leaves out the path and the query of an HTTPS receiver: many services put their key there.
// The other kinds accept only parameters that are no secret.
func (r *remote) shown() string {
	u := r.config.URL
	if r.kind.Name != httpsKind.Name {
		return u.String()
	}
	address := u.Scheme + "://" + u.Host
	if len(u.Path) > 1 || u.RawQuery != "" {
		address += "/…"
	}
	return address
}
