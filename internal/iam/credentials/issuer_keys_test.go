package credentials_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt/jwttest"
)

const annOfPlant1 = "user:plant1:ann"

// fetching returns a world whose organisation plant1 has the user ann, and fetches a provider's keys.
func fetching(t *testing.T) (*iamtest.World, *jwttest.Provider) {
	t.Helper()
	w, p := iamtest.Plants(t), jwttest.New(t)
	w.NamedUser(t, "plant1", "ann", "password-1")
	trust(t, w, "plant1", p, credentials.IssuerOptions{})
	return w, p
}

func answering(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func TestKeysFollowRotation(t *testing.T) {
	w, p := fetching(t)
	ctx := t.Context()
	oldToken := p.Token("ann", nil)
	old := w.SignsIn(t, iamtest.NameLogin("", oldToken), annOfPlant1)

	// A fleet that comes with a new key causes one fetch, and all of it gets in.
	p.AddKey("k2")
	token := p.Token("ann", nil)
	var fleet sync.WaitGroup
	for range 20 {
		fleet.Go(func() {
			if _, err := w.Verifier.Verify(ctx, iamtest.NameLogin("", token)); err != nil {
				t.Error(err)
			}
		})
	}
	fleet.Wait()
	current := w.SignsIn(t, iamtest.NameLogin("", token), annOfPlant1)
	require.OK(t, iamtest.Second(w.Verifier.Renew(ctx, old.Ref())))

	// Tokens with unknown keys cause no more, and neither does a refresh that is not due.
	stranger := jwttest.New(t)
	stranger.AddKey("unknown")
	refusedFor(t, w, iamtest.NameLogin("", stranger.Token("ann", map[string]any{"iss": p.URL})), "names no key")
	require.OK(t, w.Credentials.RefreshDueKeys(ctx))
	if n := p.Fetches(); n != 2 {
		t.Errorf("%d fetches, want the first and one more", n)
	}

	p.WithdrawOldKeys()
	reader := w.Core().Feed.Subscribe()
	defer w.Core().Feed.Unsubscribe(reader)
	w.Clock.Move(credentials.RefreshEvery)
	require.OK(t, w.Credentials.RefreshDueKeys(ctx))
	if change := <-reader.C; !change.Covers(old.Principal()) {
		t.Errorf("the change is told of %v", change)
	}
	iamtest.WantCode(t, iamtest.Second(w.Verifier.Renew(ctx, old.Ref())), errs.Unauthenticated)
	require.OK(t, iamtest.Second(w.Verifier.Renew(ctx, current.Ref())))
	w.SignsIn(t, iamtest.NameLogin("", oldToken), "")

	// A new key under the old kid is a rotation too.
	p.AddKey("k2")
	p.WithdrawOldKeys()
	w.Clock.Move(credentials.DemandEvery)
	w.SignsIn(t, iamtest.NameLogin("", p.Token("ann", nil)), annOfPlant1)
	iamtest.WantCode(t, iamtest.Second(w.Verifier.Renew(ctx, current.Ref())), errs.Unauthenticated)

	audited := slices.DeleteFunc(w.Records(t), func(action string) bool { return action != "issuer.keys" })
	if len(audited) != 3 {
		t.Errorf("%d audit records of 3 changes", len(audited))
	}
}

func TestKeysSurviveBadAnswers(t *testing.T) {
	w, p := fetching(t)
	ctx, reports := t.Context(), 0
	w.Core().KeysMissing = func(auth.OrgID, string) { reports++ }
	status := func() credentials.KeyStatus {
		i, err := w.Credentials.Issuer(ctx, w.Admin, "plant1", "idp")
		require.OK(t, err)
		return w.Credentials.KeyStatus(i)
	}
	w.Clock.Move(credentials.RefreshEvery)
	for n, c := range []struct {
		answer  http.HandlerFunc
		problem string
	}{
		{answering(200, `{"keys":[]}`), "no key for signatures"},
		{answering(200, `{"key":[]}`), "no key for signatures"},
		{answering(200, `{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}`), "no key for signatures"},
		{answering(200, ""), "must be a JSON object"},
		{answering(200, "<html>Sign in</html>"), "must be a JSON object"},
		{answering(200, strings.Repeat(" ", 2<<20)), "more than"},
		{answering(503, ""), "status 503"},
		{http.RedirectHandler(strings.Replace(p.URL, "https", "http", 1), http.StatusFound).ServeHTTP, "does not use HTTPS"},
	} {
		p.Answer(c.answer)
		require.OK(t, w.Credentials.RefreshDueKeys(ctx))
		if got := status().Problem; !strings.Contains(got, c.problem) || reports != n+1 {
			t.Errorf("problem %q after %d reports, want %q", got, reports, c.problem)
		}
		w.SignsIn(t, iamtest.NameLogin("", p.Token("ann", nil)), annOfPlant1)
		w.Clock.Move(credentials.RetryAfter)
	}
	editIssuer(t, w, func(o *credentials.IssuerOptions) { o.Disabled = true }) // needs no provider
	editIssuer(t, w, func(o *credentials.IssuerOptions) { o.Disabled = false })

	// What cannot verify a token is skipped, and so is a key that is listed twice.
	key := strings.TrimSuffix(strings.TrimPrefix(string(p.KeySet()), `{"keys":[`), "]}")
	others := `{"kty":"RSA","use":"enc","alg":"RSA-OAEP","kid":"e","n":"AQAB","e":"AQAB"},{"kty":"AKP","kid":"q"},{"kty":"oct","k":"c2VjcmV0"},null,`
	p.Answer(answering(200, `{"keys":[`+others+key+","+key+`],"padding":"`+strings.Repeat("x", 100<<10)+`"}`))
	i, err := w.Credentials.RefreshIssuer(ctx, w.Admin, "plant1", "idp")
	if err != nil || !slices.Equal(i.Keys.IDs(), []string{"k1"}) || status().Problem != "" {
		t.Errorf("keys %v, status %+v: %v", i.Keys.IDs(), status(), err)
	}
	reader := w.Join(t, "plant1", w.NewPerson(t, "reader").Principal.ID, rbac.Reader)
	iamtest.WantCode(t, iamtest.Second(w.Credentials.RefreshIssuer(ctx, reader, "plant1", "idp")), errs.Denied)
}

func TestSkippedKeysAreReported(t *testing.T) {
	w, p := fetching(t)
	const (
		padded  = `{"kty":"RSA","kid":"padded","n":"AQ==","e":"AQAB"}`
		private = `{"kty":"EC","kid":"leaked","d":"c2VjcmV0"}`
		other   = `{"kty":"RSA","use":"enc","kid":"other"}`
	)
	// The certificate members are not used, so mistakes in them do not matter.
	good := strings.TrimSuffix(strings.TrimPrefix(string(p.KeySet()), `{"keys":[{`), "]}")
	good = `{"x5t":"not base64!","x5c":["x"],` + good
	refresh := func(keys ...string) (credentials.Issuer, string, error) {
		p.Answer(answering(200, `{"keys":[`+strings.Join(keys, ",")+`]}`))
		ctx, warnings := warning.Collect(t.Context())
		i, err := w.Credentials.RefreshIssuer(ctx, w.Admin, "plant1", "idp")
		return i, warnings.String(), err
	}

	i, warnings, err := refresh(good, padded, other, private)
	require.OK(t, err)
	for _, text := range []string{warnings, strings.Join(w.Credentials.KeyStatus(i).Skipped, "; "), w.Log.String()} {
		for _, want := range []string{"padded", "base64", "leaked", "is a private key"} {
			if !strings.Contains(text, want) || strings.Contains(text, "not for signatures") || strings.Contains(text, "c2VjcmV0") {
				t.Errorf("want %q, and neither the secret nor the key for encryption, in %q", want, text)
			}
		}
	}
	w.SignsIn(t, iamtest.NameLogin("", p.Token("ann", nil)), annOfPlant1)

	i, _, err = refresh(good, strings.Repeat(padded+",", 20)+private)
	require.OK(t, err)
	if got := w.Credentials.KeyStatus(i).Skipped; len(got) != 9 || !strings.Contains(got[0], "leaked") || got[8] != "13 more keys" {
		t.Errorf("of many keys: %q", got)
	}
	if _, _, err = refresh(other, padded); !strings.Contains(errs.Message(err), `kid "padded"`) {
		t.Errorf("without a usable key: %v", err)
	}
	i, warnings, err = refresh(good, other)
	require.OK(t, err)
	if got := w.Credentials.KeyStatus(i).Skipped; len(got) > 0 || warnings != "" {
		t.Errorf("after the correction: %q, warnings %q", got, warnings)
	}

	fixed := credentials.Issuer{Org: "plant2", Name: "file", Issuer: p.URL, Audience: "a", Algorithms: jwt.Algorithms()}
	fixed.Keys, err = jwt.ParseKeys([]byte(`{"keys":[` + good + "," + padded + `]}`))
	require.OK(t, err)
	ctx, list := warning.Collect(t.Context())
	require.OK(t, iamtest.Second(w.Credentials.CreateIssuer(ctx, w.Admin, fixed)))
	if !strings.Contains(list.String(), `kid "padded"`) {
		t.Errorf("with fixed keys: warnings %q", list)
	}
}

func TestIssuerOptionsRefused(t *testing.T) {
	w, p := iamtest.Plants(t), jwttest.New(t)
	w.Core().FetchKeys = fetchKeys
	for want, change := range map[string]func(*credentials.Issuer){
		"must be a URL like https": func(i *credentials.Issuer) { i.JWKSURL = strings.Replace(i.JWKSURL, "https", "http", 1) },
		"not both":                 func(i *credentials.Issuer) { i.Discover = true },
		"status 404":               func(i *credentials.Issuer) { i.JWKSURL += "/x" },
		"there is no answer":       func(i *credentials.Issuer) { i.CA = "" },
		"certificates in PEM":      func(i *credentials.Issuer) { i.CA = "hello" },
		"iss must be exactly that": func(i *credentials.Issuer) { i.JWKSURL, i.Discover, i.Issuer = "", true, p.URL+"/" },
		"need rules":               func(i *credentials.Issuer) { i.Unregistered = true },
		"an empty name":            func(i *credentials.Issuer) { i.PublishClaims = []string{""} },
	} {
		i := credentials.Issuer{Org: "plant1", Name: "idp", Issuer: p.URL, Audience: "a"}
		i.JWKSURL, i.CA = p.URL+"/keys", p.CA()
		change(&i)
		_, err := w.Credentials.CreateIssuer(t.Context(), w.Admin, i)
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
