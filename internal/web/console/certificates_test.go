package console_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestCertificatesPage(t *testing.T) {
	f := start(t)
	ctx, org := context.Background(), f.first.Org.ID
	path := "/certificates?org=" + string(org)
	set := func(org, typ, hours string) answer {
		t.Helper()
		return f.post(t, "/certificates", url.Values{"org": {org}, "type": {typ}, "hours": {hours}})
	}
	f.do(t, "GET", path).is(t, http.StatusUnauthorized)
	set(string(org), "sensor", "1").is(t, http.StatusUnauthorized)
	f.signIn(t)
	a := f.do(t, "GET", path).is(t, 200).says(t, "Not renewed in time").says(t, "None.").says(t, "<code>sensor</code>").says(t, `value="24"`)
	checkPage(t, path, a.body)

	token, err := f.registry.Enrolment.CreateEnrolment(ctx, f.admin, org, "sensor", "sensor-1", time.Hour)
	must(t, err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	must(t, err)
	_, err = f.registry.Enrolment.Enrol(ctx, token, records.DeviceName{}, csr, "")
	must(t, err)
	f.do(t, "GET", path).is(t, 200).says(t, `<td class="number">1</td><td class="number">0</td>`)

	set(string(org), "sensor", "168").is(t, http.StatusSeeOther)
	f.do(t, "GET", path).is(t, 200).says(t, `value="168"`)
	for _, bad := range [][2]string{{"sensor", "0x"}, {"sensor", "9999"}, {"none", "2"}} {
		a = set(string(org), bad[0], bad[1]).is(t, http.StatusUnprocessableEntity).says(t, `role="alert"`)
		checkPage(t, path, a.body)
	}
	set("zzzzzz", "sensor", "1").is(t, 404)
	if a := f.do(t, "GET", "/?org="+string(org)).is(t, 200); !strings.Contains(a.body, `href="/certificates?org=`+string(org)) {
		t.Error("nothing leads there")
	}
}
