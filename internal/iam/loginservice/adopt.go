package loginservice

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Each adoption is a commit, so a fleet that moves in must leave the store to others too.
const (
	maxAdopting  = 2
	adoptionWait = 1500 * time.Millisecond
)

// Admit completes a login that e has allowed, and that locks and network rules have let pass.
// It reports whether the name is now an MQTT user's, whose password must then be checked as usual.
// Otherwise it notes that the client depends on the service. A failed adoption does not fail the login.
func Admit(ctx context.Context, r *Service, e *Endpoint, l httpauth.Login, v httpauth.Verdict) (isUser bool) {
	notes := v.Notes
	if e.settings.Adopt {
		err := r.adopt(iam.ForOrg(ctx, e.org), e, l, v)
		if err == nil || errors.Is(err, errKnown) {
			return true
		}
		if errs.CodeOf(err) != errs.Conflict {
			r.core.Log.WarnContext(ctx, "cannot adopt a client", "client", e.Principal(l.Username).String(), "err", err)
			err = obstacle("it could not be stored; its next login tries again")
		}
		notes = append([]string{errs.Message(err)}, notes...)
	}
	note := safetext.Ellipsis(strings.Join(notes, "; "), maxNote)
	r.logins.add(e, Client{Name: l.Username, LastLogin: r.core.Now(), Note: note})
	return false
}

var errKnown = errors.New("the name was taken meanwhile")

// obstacle returns the reason why a client is not adopted, for the owner.
func obstacle(why string) error { return errs.E(errs.Conflict, "not adopted: %s", why) }

// checkAdoptable refuses a login of which a user would not be a faithful copy.
func checkAdoptable(ctx context.Context, from store.Viewer, org auth.OrgID, l httpauth.Login, v httpauth.Verdict) error {
	switch {
	case !v.Expires.IsZero():
		return obstacle("the answer has expire_at, and an adopted password would never expire")
	case l.Password.Reveal() == "" || jwt.Peek(l.Password.Reveal()) != nil:
		return obstacle("its password is empty or a JWT")
	case len(v.Notes) > 0:
		return obstacle("its acl cannot be kept as it is")
	case len(v.ACL.Rules()) > records.MaxRules:
		return obstacle(fmt.Sprintf("its acl makes more than the %d rules that a user may have", records.MaxRules))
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
		return obstacle("its acl uses ${clientid}, which must be its own user name unless the organisation accepts any client id")
	}
	return nil
}

// adopt creates the MQTT user for a login. The user, the count and the audit record commit together.
func (r *Service) adopt(ctx context.Context, e *Endpoint, l httpauth.Login, v httpauth.Verdict) error {
	if err := checkAdoptable(ctx, r.core, e.org, l, v); err != nil {
		return err
	}
	external := e.Principal(l.Username)
	queued, err := r.cfg.Queued(ctx, external, l.ClientID)
	if err != nil {
		return fmt.Errorf("look at its session: %w", err)
	}
	if queued { // a user cannot take over the session of another principal
		return obstacle("messages were waiting in its session; its next login tries again")
	}
	g := r.gateOf(e.org)
	if !acquire(ctx, g.adopting, adoptionWait) {
		return obstacle("too many clients were being adopted; its next login tries again")
	}
	defer func() { <-g.adopting }()
	user := records.User{Org: e.org, Name: l.Username, Rules: v.ACL.Rules()}
	fresh, err := users.KeepPassword(r.users, user.Principal(), l.Password)
	if err != nil {
		return err
	}
	actor := iam.Actor{Principal: external, Address: iam.AddressText(l.Peer.Addr())}
	return r.core.Change(ctx, actor, func(tx *store.Tx) (iam.Effect, error) {
		if err := e.recordAdoption(ctx, tx, l.Username, r.core.Now()); err != nil {
			return iam.Effect{}, err
		}
		did := iam.Effect{Org: e.org, Action: "user.adopt", Target: user.Name, Affected: []auth.Principal{user.Principal(), external},
			Detail: map[string]any{"login_service": e.name, "rules": records.DescribeRules(user.Rules)}}
		return did, users.InsertAdopted(ctx, r.users, tx, user, fresh)
	})
}

// recordAdoption counts an adoption, unless a change has overtaken the verdict.
func (e *Endpoint) recordAdoption(ctx context.Context, tx *store.Tx, user string, now time.Time) error {
	open, err := records.OpenToLoginService(ctx, tx, e.org, user)
	if err != nil {
		return err
	}
	if !open {
		return errKnown
	}
	const q = `UPDATE login_service SET adopted = adopted + 1 WHERE org = $1 AND uid = $2 AND version = $3
		AND NOT EXISTS (SELECT 1 FROM lockout WHERE org = $1 AND target = $4 AND (expires_at = 0 OR expires_at > $5))`
	res, err := tx.ExecContext(ctx, q, e.org, e.uid, e.version, "external:"+e.Principal(user).ID, now.UnixMicro())
	if err := store.Found(res, err, obstacle("it was locked, or the service was changed, during its login")); err != nil {
		return err
	}
	return store.Exec(ctx, tx, deleteClient, e.org, user)
}
