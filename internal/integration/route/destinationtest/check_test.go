package destinationtest

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
)

// A checkCase has a part of the error that a configuration must get, or "" if it is valid.
type checkCase struct {
	url     string
	options destination.Options
	want    string
}

func runChecks(t *testing.T, kind destination.Kind, cases []checkCase) {
	t.Helper()
	for _, c := range cases {
		config := newConfig(c.url)
		config.Options, config.Secret = c.options, secret.New("not-a-secret")
		err := kind.Check(config)
		if c.want == "" && err == nil {
			continue
		}
		if c.want == "" || errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), c.want) {
			t.Errorf("%s %+v: got %v, want %q", c.url, c.options, err, c.want)
			continue
		}
		config.Dial = nil // Open must not get that far
		fixture{t: t, kind: kind, config: config}.failsToOpen(c.want)
	}
}

func TestPostgresCheck(t *testing.T) {
	user := destination.Options{Username: "u"}
	table := func(name string) destination.Options { return destination.Options{Username: "u", Table: name} }
	runChecks(t, postgres.Kind, []checkCase{
		{"postgres://localhost/plant", user, ""},
		{"postgresql://[::1]:6432/plant?sslmode=require", table("a.B_1"), ""},
		{"postgres://localhost/plant?sslmode=disable", user, "always uses TLS"},
		{"postgres:///plant", user, "needs one host"},
		{"postgres://localhost,localhost/plant?target_session_attrs=read-write&channel_binding=require", user, ""},
		{"postgres://localhost,/plant", user, "needs one host"},
		{"postgres:///plant?host=a,b,c&port=1,2", user, "needs one host"},
		{"postgres://a,b,c,d,e,f,g,h,i/plant", user, "up to 8"},
		{"postgres://localhost/plant?target_session_attrs=standby", user, "takes writes"},
		{"postgres://localhost/plant?channel_binding=yes", user, "channel_binding must"},
		{"postgres:///plant?host=/folder&channel_binding=require", user, "needs TLS"},
		{"postgres:///plant?host=/folder,localhost&sslmode=disable", user, "always uses TLS"},
		{"postgres://localhost/plant", destination.Options{Username: "u", Delivery: destination.AtLeastOnce}, "no option delivery"},
		{"postgres://localhost:70000/plant", user, "1 to 65535"},
		{"postgres://localhost/plant?host=folder", user, `parameter "host"`},
		{"postgres://localhost/plant?passfile=file", user, `parameter "passfile"`},
		{"postgres://u:p@localhost/plant", user, "must not have a user"},
		{"postgres://localhost", user, "name of a database"},
		{"postgres://localhost/a%00options", user, "name of a database"},
		{"postgres://localhost/plant", destination.Options{}, "needs a username"},
		{"postgres://localhost/plant", destination.Options{Username: "u\x00options"}, "one line"},
		{"postgres://localhost/plant", table(`a"; DROP TABLE b`), "table must be"},
		{"postgres://localhost/plant", table(strings.Repeat("a", 64)), "at most 63"},
		{"postgres://localhost/plant", table("s.keepmq_routes"), "positions"},
		{"postgres://localhost/plant", destination.Options{Username: "u", Layout: "wide"}, "raw or readings"},
		{"postgres://localhost/plant", destination.Options{Username: "u", SASL: "plain"}, "no option sasl"},
		{"postgres://localhost/plant", destination.Options{Username: "u", CA: "text"}, "PEM"},
	})
}
