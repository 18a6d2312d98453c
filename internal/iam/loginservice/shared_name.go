package loginservice

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An MQTT user has one password and one list of rules. If the clients that share a name have different ones,
// adopting the first client would lock the others out, or give them its rights. So each login is compared with
// the previous login of its name, and the use of a second password is remembered for as long as the name is.

// The ways in which two logins of a name can differ. The values are stored.
const (
	differInPasswords = "passwords"
	differInRights    = "rights"
)

// hashBytes is the length of the hashes in a fingerprint: enough to notice a difference.
const hashBytes = 4

// A loginHistory summarises the logins of one name.
type loginHistory struct {
	fingerprint string // of the latest login, as PASSWORD.CLIENT.RIGHTS; "": none is known
	differs     string // "": all logins were alike
}

// ScanRow reads the value from a database row.
func (h *loginHistory) ScanRow(row store.Scanner) error { return row.Scan(&h.fingerprint, &h.differs) }

// followedBy returns the history after one more login. Rights may also differ because the service has changed them. So rights
// are compared only for a login with another client id. If they are then equal, an earlier difference in rights is cleared.
func (h loginHistory) followedBy(fingerprint string) loginHistory {
	next := loginHistory{fingerprint, h.differs}
	before, now := strings.Split(h.fingerprint, "."), strings.Split(fingerprint, ".")
	const password, client, rights = 0, 1, 2
	switch {
	case h.differs == differInPasswords || len(before) != len(now):
	case before[password] != now[password]:
		next.differs = differInPasswords
	case before[client] != now[client] && before[rights] != now[rights]:
		next.differs = differInRights
	case before[client] != now[client]:
		next.differs = ""
	}
	return next
}

// check refuses the adoption of a name whose logins have differed.
func (h loginHistory) check() error {
	switch h.differs {
	case differInPasswords:
		return notAdoptedError("it has logged in with several passwords, and a user has only one; give each client its own name, or create this user yourself")
	case differInRights:
		return notAdoptedError("its client ids have got different rights; give each client its own name, or create this user yourself")
	}
	return nil
}

// hashOf returns a keyed hash of a part of a login, which compares equal only within one name of one service.
func (r *Service) hashOf(e *Endpoint, l httpauth.Login, part string) string {
	mac := r.core.Ring.MAC("registry/login fingerprint/1\x00", fmt.Appendf(nil, "%q %q %q", e.uid, l.Username, part))
	return hex.EncodeToString(mac[:hashBytes])
}

func (r *Service) fingerprintOf(e *Endpoint, l httpauth.Login, v httpauth.Verdict) string {
	return r.hashOf(e, l, l.Password.Reveal()) + "." + r.hashOf(e, l, l.ClientID) + "." + r.hashOf(e, l, v.ACL.Encode())
}

// historyOf returns what is known of a name's logins so far.
func (r *Service) historyOf(ctx context.Context, e *Endpoint, user string) (loginHistory, error) {
	if login, found := r.logins.get(clientKey{e.org, user}); found && login.service == e.uid {
		return login.history, nil
	}
	const q = `SELECT fingerprint, differs FROM login_client WHERE org = $1 AND name = $2`
	stored, err := iam.List[loginHistory](iam.ForOrg(ctx, e.org), r.core, q, e.org, user)
	if err != nil || len(stored) == 0 {
		return loginHistory{}, err
	}
	return stored[0], nil
}

// runningLogins holds the password hashes of the logins that wait for a verdict or for their adoption. After an
// outage, all clients that share a name log in at once, before any of them is in the name's history.
type runningLogins struct {
	mu     sync.Mutex // guards byName
	byName map[clientKey][]string
}

// Begin records that a login is in progress. Call end after Admit.
func Begin(r *Service, e *Endpoint, l httpauth.Login) (end func()) {
	running, key, password := &r.running, clientKey{e.org, l.Username}, r.hashOf(e, l, l.Password.Reveal())
	running.mu.Lock()
	defer running.mu.Unlock()
	if running.byName == nil {
		running.byName = map[clientKey][]string{}
	}
	running.byName[key] = append(running.byName[key], password)
	return func() {
		running.mu.Lock()
		defer running.mu.Unlock()
		i := slices.Index(running.byName[key], password)
		running.byName[key] = slices.Delete(running.byName[key], i, i+1)
		if len(running.byName[key]) == 0 {
			delete(running.byName, key)
		}
	}
}

// checkAlone refuses the adoption of a name that is logging in with another password at this moment.
func (r *Service) checkAlone(e *Endpoint, l httpauth.Login) error {
	own := r.hashOf(e, l, l.Password.Reveal())
	r.running.mu.Lock()
	defer r.running.mu.Unlock()
	if slices.ContainsFunc(r.running.byName[clientKey{e.org, l.Username}], func(other string) bool { return other != own }) {
		return notAdoptedError("it was logging in with several passwords at once; if the service accepts only one, its next login adopts it")
	}
	return nil
}
