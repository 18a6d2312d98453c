package loginservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Admit completes a login that e has allowed, and that has passed the locks and network rules. It reports
// whether the name now belongs to an MQTT user, whose password must then be checked as usual. Otherwise it
// records that the client depends on the service. A failed adoption does not fail the login.
func Admit(ctx context.Context, r *Service, e *Endpoint, l httpauth.Login, v httpauth.Verdict) (isUser bool) {
	v.Notes = notesFor(l, v)
	fingerprint := r.fingerprintOf(e, l, v)
	together := r.checkAlone(e, l) // first: a login that ends meanwhile is in the history
	earlier, err := r.historyOf(ctx, e, l.Username)
	if err == nil {
		err = earlier.followedBy(fingerprint).check()
	}
	if err == nil && e.settings.Adopt {
		err = together
	}
	if err == nil && e.settings.Adopt {
		err = r.adopt(iam.ForOrg(ctx, e.org), e, l, v)
		if err == nil || errors.Is(err, errKnown) {
			return true
		}
	}
	notes := v.Notes
	switch {
	case errs.CodeOf(err) == errs.Conflict:
		notes = append([]string{errs.Message(err)}, notes...)
	case err != nil && e.settings.Adopt:
		r.core.Log.WarnContext(ctx, "cannot adopt a client", "client", e.Principal(l.Username).String(), "err", err)
		notes = append([]string{errs.Message(notAdoptedError("it could not be stored; its next login tries again"))}, notes...)
	}
	note := safetext.Ellipsis(strings.Join(notes, "; "), maxNote)
	r.logins.add(e, Client{Name: l.Username, LastLogin: r.core.Now(), Note: note}, earlier, fingerprint)
	return false
}

// notesFor returns the notes of a verdict. It adds a note if the login's names cannot be put into the verdict's topics.
func notesFor(l httpauth.Login, v httpauth.Verdict) []string {
	usesName := slices.ContainsFunc(v.ACL, func(e httpauth.Entry) bool { return strings.Contains(e.Filter, "%u") })
	if usesName && !profile.Harmless(l.Username) || v.ACL.UsesClientID() && !profile.Harmless(l.ClientID) {
		const note = "a user name or client id with + # / % or $ fills no placeholder; have the service write the topic out"
		return append(slices.Clone(v.Notes), note)
	}
	return v.Notes
}

var errKnown = errors.New("the name was taken meanwhile")

// notAdoptedError returns the reason why a client is not adopted, for the owner.
func notAdoptedError(why string) error { return errs.E(errs.Conflict, "not adopted: %s", why) }

// checkAdoptable refuses a login that an MQTT user could not reproduce exactly.
func checkAdoptable(ctx context.Context, from store.Viewer, org auth.OrgID, l httpauth.Login, v httpauth.Verdict) error {
	switch {
	case !v.Expires.IsZero():
		return notAdoptedError("the answer has expire_at, and an adopted password would never expire")
	case l.Password.Reveal() == "" || jwt.Peek(l.Password.Reveal()) != nil:
		return notAdoptedError("its password is empty or a JWT")
	case len(v.Notes) > 0:
		return notAdoptedError("its acl cannot be kept as it is")
	case len(v.ACL.Rules()) > records.MaxRules:
		return notAdoptedError(fmt.Sprintf("its acl makes more than the %d rules that a user may have", records.MaxRules))
	case !v.ACL.UsesClientID():
		return nil
	}
	// Assigning the client id to the user would also give it that id's topics in the organisation's rules.
	const q = `SELECT any_client OR $3 AND NOT EXISTS (SELECT 1 FROM mqtt_client WHERE org = $1 AND client = $2) FROM org WHERE id = $1`
	usable, err := store.Value[bool](ctx, from, q, org, l.Username, l.ClientID == l.Username && len(l.ClientID) <= records.MaxClientID)
	if err != nil {
		return errs.While("read the rule for client ids", err)
	}
	if !usable {
		return notAdoptedError("its acl uses ${clientid}, which must be its own user name unless the organisation accepts any client id")
	}
	return nil
}

// adopt creates the MQTT user for a login.
func (r *Service) adopt(ctx context.Context, e *Endpoint, l httpauth.Login, v httpauth.Verdict) error {
	if err := checkAdoptable(ctx, r.core, e.org, l, v); err != nil {
		return err
	}
	queued, err := r.cfg.Queued(ctx, e.Principal(l.Username), l.ClientID)
	if err != nil {
		return fmt.Errorf("look at its session: %w", err)
	}
	if queued { // a user cannot take over the session of another principal
		return notAdoptedError("messages were waiting in its session, or another client id of its name has a session and is offline; its next login tries again")
	}
	user := records.User{Org: e.org, Name: l.Username, Rules: v.ACL.Rules()}
	fresh, err := users.KeepPassword(r.users, user.Principal(), l.Password)
	if err != nil {
		return err
	}
	return r.commitAdoption(ctx, &adoption{service: e, user: user, password: fresh, done: make(chan struct{})})
}
