package destinationtest

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/integration/route/kafka"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// onBroker returns a topic on one broker without SASL. It has no client of its own.
func onBroker(t *testing.T, options ...kfake.Opt) kafkaTopic {
	options = append([]kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.TLS(routedb.ServerTLS())}, options...)
	k := kafkaTopic{name: "t", fake: require.Value(kfake.NewCluster(options...))}
	t.Cleanup(k.fake.Close)
	k.fixture = fixture{t: t, kind: kafka.Kind, config: newConfig("kafka://" + k.fake.ListenAddrs()[0] + "/t")}
	k.config.Options.CA = routedb.Keys().Certificate
	return k
}

// answer has the cluster give its own answer to all requests of a kind.
func (k kafkaTopic) answer(key kmsg.Key, fill func(kmsg.Request, kmsg.Response)) {
	k.fake.ControlKey(key.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		k.fake.KeepControl()
		response := request.ResponseKind()
		fill(request, response)
		return response, nil, true
	})
}

// bothWays checks that one route can write a record and another can read it.
func (k kafkaTopic) bothWays() {
	k.t.Helper()
	s := k.openSource()
	k.config.Route = uniqueName()
	k.deliver(nil, withPayload(1, "a"))
	k.read(s, "a")
}

func TestKafkaClientCertificate(t *testing.T) {
	t.Parallel()
	config := routedb.ServerTLS()
	config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, routedb.ClientTLS().RootCAs
	k := onBroker(t, kfake.TLS(config))
	k.failsToOpen("") // a reset may overtake the alert
	k.config.Options.Certificate, k.config.Key = routedb.Keys().Certificate, secret.New("no key")
	k.failsToOpen("must be a pair")
	k.config.Key = secret.New(routedb.Keys().Key)
	k.bothWays()
}

// withOAuth returns a topic that takes tokens which begin with "good". kfake has no OAUTHBEARER of its own.
func withOAuth(t *testing.T, tokens http.HandlerFunc) kafkaTopic {
	k := onBroker(t)
	k.config.Options.SASL, k.config.Options.Extensions = "oauthbearer", "pool=p-1"
	k.config.Secret = secret.New("good-secret")
	if tokens != nil {
		k.config.Options.Username, k.config.Options.Scope = "client", "a b"
		k.config.Options.TokenURL = serveHTTPS(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			tokens(w, r)
		})
	}
	valid := regexp.MustCompile("^n,,\x01auth=Bearer good[^\x01]*\x01pool=p-1\x01\x01$")
	k.answer(kmsg.SASLHandshake, func(kmsg.Request, kmsg.Response) {})
	k.answer(kmsg.SASLAuthenticate, func(request kmsg.Request, response kmsg.Response) {
		if sent := request.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes; !valid.Match(sent) {
			refusal := response.(*kmsg.SASLAuthenticateResponse)
			refusal.ErrorCode, refusal.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("invalid_token "+string(sent))
		}
	})
	return k
}

func TestKafkaFixedToken(t *testing.T) {
	t.Parallel()
	k := withOAuth(t, nil)
	k.bothWays()
	k.config.Secret = secret.New("an-expired-token")
	k.failsToOpen("invalid_token")
}

func TestKafkaRenewsTokens(t *testing.T) {
	t.Parallel()
	for _, lifetime := range []int{3600, -1} {
		var issued atomic.Int64
		k := withOAuth(t, func(w http.ResponseWriter, r *http.Request) {
			id, password, _ := r.BasicAuth()
			if id != "client" || password != "good-secret" || r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "a b" {
				t.Errorf("%s asked for %v", id, r.Form)
			}
			fmt.Fprintf(w, `{"access_token": "good-%d", "expires_in": %d}`, issued.Add(1), lifetime)
		})
		d, _ := k.open()
		before := issued.Load()
		k.write(d, 1, message(1)) // records have a connection of their own
		if renewed := issued.Load() > before; renewed != (lifetime < 0) {
			t.Errorf("a token for %d seconds was renewed: %v", lifetime, renewed)
		}
		k.config.Route = uniqueName()
		k.bothWays()
	}
}

func TestKafkaTokenRefusals(t *testing.T) {
	t.Parallel()
	k := withOAuth(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/busy":
			w.Header().Set("Retry-After", "60")
			w.WriteHeader(http.StatusTooManyRequests)
			fmt.Fprint(w, `{"error": "slow_down", "error_description": "good-secret is used too often"}`)
		case "/moved":
			http.Redirect(w, r, "/", http.StatusTemporaryRedirect)
		default:
			fmt.Fprint(w, `{"access_token": "for-another-audience"}`)
		}
	})
	k.failsToOpen("Bearer [secret]")
	address := k.config.Options.TokenURL
	k.config.Options.TokenURL = address + "/moved"
	k.failsToOpen("status 307")
	k.config.Options.TokenURL = address + "/busy"
	err := k.newSource().Open(limited(t))
	k.wantError(err, "slow_down [secret] is used too often")
	k.wantDelay(err, time.Minute, false)
	k.config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != k.config.URL.Host {
			return nil, errs.E(errs.Denied, "not allowed")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	k.failsToOpen("token_url: not allowed")
}
