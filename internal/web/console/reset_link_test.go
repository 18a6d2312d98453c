package console_test

import (
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/oidc/oidctest"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

var resetLink = regexp.MustCompile(`<code>https://[^/]+(/reset/[^<]+)</code>`)

func TestResetLinkPages(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	page := "/members/" + f.joined(t, "Rosa", "viewer")
	checkPage(t, "member", f.do(t, "GET", page+"?org="+org).says(t, "Issue a reset link").omits(t, "could have used it").body)
	f.postQuery(t, "/members/invite", "role=member&days=7&email=rosa@example.org").is(t, http.StatusOK).says(t, "is a member already")
	f.postQuery(t, page+"/reset", "resets=second-factor").is(t, http.StatusUnprocessableEntity).says(t, "no second factor")
	f.postQuery(t, "/people/reset", "resets=both&account=nobody@example.org").is(t, http.StatusUnprocessableEntity).says(t, "not found")
	older := f.postQuery(t, "/people/reset", "resets=both&account=rosa@example.org").is(t, http.StatusOK).says(t, "password and second factor")
	newer := f.postQuery(t, page+"/reset", "resets=password").is(t, http.StatusOK)
	checkPage(t, "reset link", newer.body)

	f.do(t, "GET", resetLink.FindStringSubmatch(older.body)[1]).is(t, http.StatusUnprocessableEntity).says(t, "for a reset link")
	link := resetLink.FindStringSubmatch(newer.body)[1]
	checkPage(t, "reset", f.do(t, "GET", link).is(t, http.StatusOK).says(t, "rosa@example.org").body)
	f.post(t, link, url.Values{"password": {"short"}}).is(t, http.StatusUnprocessableEntity).says(t, "Set the password")
	words := url.Values{"password": {"seven lamps under water"}, "email": {"rosa@example.org"}}
	f.post(t, link, words).is(t, http.StatusOK).says(t, "The password is set")
	f.post(t, link, words).is(t, http.StatusUnprocessableEntity).says(t, "was used")
	f.post(t, "/sign-in", words).is(t, http.StatusSeeOther)
	f.do(t, "GET", page+"?org="+org).is(t, http.StatusOK).omits(t, "Issue a reset link")
}

func TestPasswordOfSingleSignOnLeadsToProvider(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.post(t, "/sign-out", nil)
	org := f.first.Org.ID
	roles := []people.GroupRole{{Group: "engineers", Role: "viewer"}}
	p := people.SignInProvider{Org: org, Name: "corp", Issuer: f.provider.URL, ClientID: oidctest.ClientID, Roles: roles}
	_, err := f.registry.People.PutSignInProvider(t.Context(), f.admin, p, secret.New(oidctest.Secret))
	require.OK(t, err)
	f.do(t, "GET", f.through(t, org)).is(t, http.StatusOK)
	words := url.Values{"password": {"seven lamps under water"}, "email": {"staff@example.org"}}
	f.post(t, "/account/address", words).is(t, http.StatusOK).says(t, "you need no password here").omits(t, "cannot sign in again")
	f.post(t, "/account/password", words).is(t, http.StatusOK)
	f.post(t, "/sign-out", nil)
	f.post(t, "/sign-in", words).is(t, http.StatusUnauthorized).says(t, `href="/sign-in/organisation?org=`+string(org))
}

func TestSubscriptionWithoutAddressSaysThatNothingIsSent(t *testing.T) {
	f := start(t)
	box := mailbox.New(t, mailbox.Options{})
	sender, err := mail.New(mail.Config{Server: box.Addr, From: "keepmq@example.org", Roots: box.Roots})
	require.OK(t, err)
	f.alerts.Mail = sender
	core := iamtest.CoreOf(f.registry)
	core.Post = mailqueue.New(mailqueue.Config{DB: f.db, Ring: core.Ring, Mail: sender, Log: core.Log, Now: core.Now, Server: func() string { return f.url }})
	f.signIn(t)
	const reason = "no alerts by e-mail until you add an address"
	f.postQuery(t, "/account/alerts", "often=now&severity=low").is(t, http.StatusOK).says(t, "nothing will be sent: you get "+reason)
	next := f.postQuery(t, "/contacts", "often=now&severity=low").is(t, http.StatusSeeOther).header.Get("Location")
	f.do(t, "GET", next).says(t, "nothing will be sent").says(t, reason)
	f.postQuery(t, "/account/alerts", "often=never&severity=low").is(t, http.StatusOK).omits(t, "nothing will be sent")
}
