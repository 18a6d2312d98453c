package route

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

func (f *fixture) update(name string, change Change) Route {
	f.t.Helper()
	r, err := f.Update(f.t.Context(), f.owner, ours, name, change)
	require.OK(f.t, err)
	f.cfg.Runner.Await(f.t.Context())
	return r
}

func TestHTTPSBatchSize(t *testing.T) {
	f := start(t)
	f.create("out", f.toReceiver("site/#"))
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "out", true))
	_, err := f.Update(t.Context(), f.owner, ours, "out", Change{BatchSize: new(501)})
	f.refused(err, errs.Invalid, "from 1 to 500")
	f.update("out", Change{BatchSize: new(1)})
	f.publish(meter1, "1", "2", "3")
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "out", false))
	f.await("out", idle)
	f.has("1", "2", "3")
	if len(f.requests) != 3 {
		t.Errorf("%d requests", len(f.requests))
	}
}

func TestKafkaSecretsStayWithTheirServer(t *testing.T) {
	f := start(t)
	address, _ := f.kafka()
	keys := routedb.Keys()
	options := destination.Options{CA: f.ca, Certificate: keys.Certificate, SASL: "oauthbearer", Username: "u", TokenURL: f.receiver.URL}
	f.create("out", Spec{From: "site/#", To: address, Options: options, Key: secret.New(keys.Key), Password: secret.New("p")})
	r := f.update("out", Change{To: new(address + "2")})
	stored, err := store.Value[string](store.ForAll(t.Context()), f.cfg.DB, `SELECT body FROM route`)
	require.OK(t, err)
	if r.Key.Reveal() != "" || strings.Contains(stored, "PRIVATE") {
		t.Error("the key is in the clear")
	}
	other, _ := f.kafka()
	for part, change := range map[string]Change{
		"give the key again":      {To: &other, Password: new("p")},
		"give the password again": {TokenURL: new(f.receiver.URL + "/other"), Key: &keys.Key},
		"needs its certificate":   {Certificate: new(""), Key: &keys.Key},
	} {
		_, err := f.Update(t.Context(), f.owner, ours, "out", change)
		f.refused(err, errs.Invalid, part)
	}
	f.update("out", Change{To: &other, Password: new("p"), Certificate: new("")})
}

// It only checks, and connects to nothing.
func TestEveryHostIsChecked(t *testing.T) {
	folder := t.TempDir()
	s := &Service{cfg: Config{Sockets: []string{folder + "/.s.PGSQL.5432"}}}
	for to, want := range map[string]string{
		"postgres://u:p@localhost:1,localhost/plant": "",
		"postgres://localhost:1,127.0.0.1/plant":     "routes.allow",
		"postgres://localhost,[::1]:1/plant":         "routes.allow",
		"postgres:///plant?host=localhost,127.0.0.1": "routes.allow",
		"postgres://u:p@/plant?host=" + folder:       "",
		"postgres:///plant?port=1&host=" + folder:    "routes.sockets",
		"postgres:///plant?host=" + folder + "/x":    "routes.sockets",
		"kafka://u:p@localhost/t":                    "routes.allow",
	} {
		spec := Spec{From: "#", To: to}
		if strings.HasPrefix(to, "kafka") {
			spec.Options = destination.Options{SASL: "oauthbearer", TokenURL: "https://127.0.0.1/token"}
		}
		p, err := newPlan(spec)
		if err != nil {
			t.Fatal(to, err)
		}
		if shown := p.shown().To; shown != strings.Replace(to, "u:p@", "", 1) {
			t.Errorf("%s is shown as %s", to, shown)
		}
		if err := s.checkHosts(p.outbound.config); (err == nil) != (want == "") || !strings.Contains(errs.Message(err), want) {
			t.Errorf("%s: got %v, want %q", to, err, want)
		}
	}
}

func TestOlderInfluxRouteKeepsItsFields(t *testing.T) {
	f := start(t)
	ctx := store.ForOrg(t.Context(), string(ours))
	spec := f.toReceiver("site/#")
	spec.To = "influxdb://" + f.receiver.Listener.Addr().String() + "/plant"
	sealer, err := f.cfg.Ring.Sealer(ctx, ours)
	require.OK(t, err)
	old := &record{Spec: spec, Owner: f.owner.Stored(), key: delivery.Key{Org: ours, ID: newID()}, name: "old"}
	old.sealed = sealer.Seal(nil, fmt.Appendf(nil, `{"from": %q, "to": %q}`, spec.From, spec.To), old.sealedFor())
	require.OK(t, f.cfg.DB.Update(ctx, func(tx *store.Tx) error { return old.write(ctx, tx) }))
	f.create("new", spec)
	require.OK(t, ConvertFields(ctx, f.cfg.DB))
	require.OK(t, ConvertReach(ctx, f.cfg.DB))
	for name, want := range map[string]string{"old": destination.SharedFields, "new": ""} {
		if r := f.update(name, Change{Where: new("true")}); r.Options.Fields != want {
			t.Errorf("the %s route has the fields %q", name, r.Options.Fields)
		}
	}
	f.update("old", Change{To: &f.receiver.URL})
}
