package incident

import (
	"archive/zip"
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func (w *world) open(who auth.Principal) Incident {
	return require.Value(w.Open(w.ctx, w.admin, w.org, NewIncident{Title: "Stolen <b>key</b>", Credential: exposure.Name(who)}))
}

func (w *world) contain(x Incident, m Measures) []Step {
	return require.Value(w.Contain(w.ctx, w.admin, w.org, x.ID, m)).Steps
}

// are compares steps as "state action kind", in order.
func (w *world) are(steps []Step, want string) {
	w.t.Helper()
	var got []string
	for _, s := range steps {
		kind, _, _ := strings.Cut(s.Credential, ":")
		got = append(got, s.State+" "+s.Action+" "+kind)
	}
	if strings.Join(got, ", ") != want {
		w.t.Errorf("got  %s\nwant %s\n%+v", strings.Join(got, ", "), want, steps)
	}
}

func (w *world) connects(want bool, all ...login) {
	w.t.Helper()
	for _, l := range all {
		if got := w.connect(l) != nil; got != want {
			w.t.Errorf("%v connects: %v", l.who, got)
		}
	}
}

func newRequest() []byte {
	return require.Value(x509.CreateCertificateRequest(rand.Reader, new(x509.CertificateRequest),
		require.Value(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
}

func TestContainAndUndo(t *testing.T) {
	t.Parallel()
	w := start(t)
	thief := w.invite(w.admin, w.org, "manager")
	friend := w.invite(thief, w.org, "manager")
	key := require.Value(w.key(friend, "manager"))
	planted := require.Value(w.device(key.actor(), "sensor", "planted"))
	spared := require.Value(w.device(thief, "sensor", "spared"))
	innocent := require.Value(w.device(w.admin, "sensor", "innocent"))
	_, batch, err := w.r.Enrolment.CreateBatch(w.ctx, thief, enrolment.Batch{Org: w.org, Types: []string{"sensor"}, Most: 5}, time.Hour)
	require.OK(t, err)
	require.Value(w.r.Enrolment.Enrol(w.ctx, batch, records.DeviceName{Type: "sensor", ID: "enrolled"}, newRequest(), "192.0.2.66"))
	_, _, err = w.Alerts.CreateWebhook(w.ctx, thief, alert.Contact{Org: w.org, Name: "tap", URL: "https://tap.invalid/"})
	require.OK(t, err)
	_, _, err = w.Artifacts.CreateToken(w.ctx, thief, w.org, artifact.TokenTerms{Names: "*"})
	require.OK(t, err)

	x, m := w.open(thief.Principal), Measures{Spare: []string{exposure.Name(spared.who)}, DryRun: true}
	const plan = "planned lock person, planned lock person, planned disable application, planned disable device, planned cancel batch, planned disable device, " +
		"planned disable contact, planned cancel download-token, planned revoke-token application, planned revoke-token device, planned revoke-token device, planned revoke-certificates device, manual password person"
	w.are(w.contain(x, m), plan)
	w.connects(true, key, planted)
	m.DryRun = false
	w.are(w.contain(x, m), strings.ReplaceAll(plan, Planned, Done))
	w.connects(false, key, planted)
	w.connects(true, spared, innocent)
	w.refused(errs.Denied, w.r.Access.May(w.ctx, friend, w.org, rbac.OrgRead, rbac.SomeDevices))
	w.are(w.contain(x, m), "manual password person")
	if told := w.sql(`SELECT target FROM alert_delivery`); !slices.Equal(told, []string{w.admin.Principal.ID}) {
		t.Errorf("told %v, want the owner, once", told)
	}

	w.refused(errs.Conflict, second(w.Undo(w.ctx, w.admin, w.org, x.ID, 4))) // its token is still revoked
	again := require.Value(w.Undo(w.ctx, w.admin, w.org, x.ID, 0))
	for range 9 {
		require.Value(w.Undo(w.ctx, w.admin, w.org, x.ID, 0))
	}
	w.refused(errs.Conflict, second(w.Undo(w.ctx, w.admin, w.org, x.ID, 0)))
	w.connects(true, key, planted)
	require.OK(t, w.r.Access.May(w.ctx, thief, w.org, rbac.OrgRead, rbac.SomeDevices))
	require.Value(w.r.Enrolment.Enrol(w.ctx, secret.New(again.Secret), records.DeviceName{}, newRequest(), "192.0.2.1"))
}

func TestReplace(t *testing.T) {
	t.Parallel()
	w := start(t)
	_, batch, err := w.r.Enrolment.CreateBatch(w.ctx, w.admin, enrolment.Batch{Org: w.org, Types: []string{"sensor"}, Most: 5}, time.Hour)
	require.OK(t, err)
	name, request := records.DeviceName{Type: "sensor", ID: "pump"}, newRequest()
	serial := require.Value(w.r.Enrolment.Enrol(w.ctx, batch, name, request, "192.0.2.1"))[0].SerialNumber
	old := login{who: require.Value(w.r.Ledger.FindCredential(w.ctx, w.org, fmt.Sprintf("%032X", serial))), client: "d:" + string(w.org) + ":sensor:pump"}
	old.token = require.Value(w.r.Credentials.RotateToken(w.ctx, w.admin, old.who, credentials.Rotation{}))
	pending := require.Value(w.r.Enrolment.CreateEnrolment(w.ctx, w.admin, w.org, "sensor", "pump", 0))
	x := w.open(old.who)

	// A step and its entry commit together or not at all.
	dbtest.Break(t, w.DB, "BEFORE INSERT ON incident_entry")
	w.are(w.contain(x, Measures{LockOnly: true}), "failed lock device")
	w.connects(true, old)
	dbtest.Mend(t, w.DB)

	// The lock stays for as long as the old token is valid.
	dbtest.Break(t, w.DB, "BEFORE INSERT ON withdrawn_token")
	w.are(w.contain(x, Measures{Replace: true}), "done lock device, failed revoke-token device, done revoke-certificates device, failed replace device, failed enrol device, failed unlock device")
	dbtest.Mend(t, w.DB)
	steps := w.contain(x, Measures{Replace: true})
	w.are(steps, "done revoke-token device, done replace device, done enrol device, done unlock device")
	w.connects(false, old)
	w.connects(true, login{old.who, old.client, secret.New(steps[1].Secret)})
	w.refused(errs.Conflict, second(w.r.Enrolment.Enrol(w.ctx, batch, name, request, "192.0.2.66")))
	w.refused(errs.Unauthenticated, second(w.r.Enrolment.Enrol(w.ctx, pending, name, request, "192.0.2.66")))
	require.Value(w.r.Enrolment.Enrol(w.ctx, secret.New(steps[2].Secret), name, newRequest(), "192.0.2.1"))
	w.are(w.contain(x, Measures{}), "")
	if stored := fmt.Sprint(w.sql(`SELECT step FROM incident_entry UNION SELECT record FROM audit_event`)); strings.Contains(stored, steps[1].Secret) {
		t.Error("the new token is stored")
	}
}

func TestRemindersAndStatusPage(t *testing.T) {
	t.Parallel()
	w := start(t)
	x, ann := w.open(require.Value(w.key(w.admin, "manager")).who), w.invite(w.admin, w.org, "manager")
	w.sql(`UPDATE person SET confirmed = TRUE, email = 'ann@example.com' WHERE id = $1`, ann.Principal.ID)
	require.Value(w.Set(w.ctx, w.admin, w.org, x.ID, "Ann@Example.com", "", time.Time{}))
	after := func(minutes, want int) {
		t.Helper()
		w.ahead += time.Duration(minutes) * time.Minute
		require.OK(t, w.remind(w.ctx))
		mails := w.sql(`SELECT id FROM letter WHERE address = 'ann@example.com'`)
		alerts := w.sql(`SELECT id FROM alert WHERE rule = 'incident.reminder'`)
		if len(mails) != want || len(alerts) != want {
			t.Errorf("%d e-mails and %d alerts, want %d", len(mails), len(alerts), want)
		}
	}
	after(13, 0)
	after(2, 1)
	after(13, 1)
	after(2, 2)
	after(10, 2)
	require.Value(w.Update(w.ctx, ann, w.org, x.ID, "public"))
	require.Value(w.Note(w.ctx, ann, w.org, x.ID, "internal"))
	after(13, 2)
	require.Value(w.Close(w.ctx, ann, w.org, x.ID, "over"))
	after(60, 2)
	for _, err := range w.tryChanges(ann, w.org, x.ID)[:5] {
		w.refused(errs.Conflict, err)
	}
	p := require.Value(w.Status(w.ctx, x.ID, filepath.Base(x.StatusPage)))
	if p.State != "closed" || len(p.Updates) != 2 || p.Updates[1].Text != "public" || p.Updates[1].Who != "" {
		t.Errorf("%+v", p)
	}
	w.refused(errs.NotFound, second(w.Status(w.ctx, x.ID, w.proof("another"))))
	if r := require.Value(w.Show(w.ctx, ann, w.org, x.ID)).Retrospective(); !strings.Contains(fmt.Sprint(r.Questions), "waited 4") {
		t.Errorf("the retrospective misses the silence of 40 minutes: %v", r)
	}
}

// report returns the report of a closed incident whose records have since been dropped.
func (w *world) report() []byte {
	k := require.Value(w.key(w.admin, "manager"))
	require.Value(w.device(k.actor(), "sensor", "planted"))
	x := w.open(k.who)
	require.Value(w.Close(w.ctx, w.admin, w.org, x.ID, ""))
	w.sql(`DELETE FROM rights_fact`)
	var b bytes.Buffer
	require.OK(w.t, w.Report(w.ctx, w.admin, w.org, x.ID, &b))
	return b.Bytes()
}

func TestReport(t *testing.T) {
	t.Parallel()
	w := start(t)
	b, key := w.report(), w.Audit.VerifierKey()
	z := require.Value(zip.NewReader(bytes.NewReader(b), int64(len(b))))
	if page := string(require.Value(fs.ReadFile(z, "report.html"))); !strings.Contains(page, "id/planted/evt") || strings.Contains(page, "<b>") {
		t.Error(page)
	}
	require.Value(audit.VerifyExport(require.Value(z.Open("audit.jsonl")), key))
	verify := func(drop, add, key string) error {
		var out bytes.Buffer
		to := zip.NewWriter(&out)
		for _, f := range z.File {
			if f.Name != drop {
				require.OK(t, to.Copy(f))
			}
		}
		if add != "" {
			require.Value(io.WriteString(require.Value(to.Create(add)), require.Value(w.Audit.Checkpoint(w.ctx))))
		}
		require.OK(t, to.Close())
		return second(VerifyReport(bytes.NewReader(out.Bytes()), int64(out.Len()), key))
	}
	require.OK(t, verify("", "", key))
	for _, f := range z.File {
		w.refused(errs.Invalid, verify(f.Name, "", key))
		w.refused(errs.Invalid, verify(f.Name, f.Name, key))
		w.refused(errs.Invalid, verify("", f.Name, key))
	}
	w.refused(errs.Invalid, verify("", "extra", key))
	w.refused(errs.Invalid, verify("", "", start(t).Audit.VerifierKey()))
}

func FuzzVerifyReport(f *testing.F) {
	w := start(f)
	f.Add(w.report())
	f.Fuzz(func(t *testing.T, b []byte) {
		if x, err := VerifyReport(bytes.NewReader(b), int64(len(b)), w.Audit.VerifierKey()); err == nil && x.Org != w.org {
			t.Errorf("accepted %+v", x)
		}
	})
}
