package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

const serverKeysPath = "/server/keys"

// A serverKeysPage shows the master key, and changes it.
type serverKeysPage struct {
	frame
	said
	Keys    keys.Status
	Form    keyring.Protection
	MoveKey string
}

func (s *server) showServerKeys(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := serverKeysPage{said: what}
	if p.Keys, err = s.Keys.Status(r.Context(), actor); err != nil {
		return err
	}
	p.MoveKey, err = s.Exports.MoveKey(actor)
	if err != nil {
		return err
	}
	p.Form = p.Keys.Protection
	if posted(r, "do") == "protect" {
		p.Form = postedProtection(r)
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	return s.render(w, r, what.status(), "server_keys.html", p)
}

// postedProtection ignores the fields that the chosen kind does not have.
func postedProtection(r *http.Request) keyring.Protection {
	p := keyring.Protection{Kind: posted(r, "kind")}
	if p.Kind != keyring.File {
		p.Name = posted(r, "name")
	}
	if p.Kind == keyring.Vault {
		p.Address, p.Mount = posted(r, "address"), posted(r, "mount")
	}
	return p
}

func (s *server) changeServerKeys(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	switch posted(r, "do") {
	case "protect":
		_, err = s.Keys.Protect(r.Context(), actor, postedProtection(r))
	case "rotate":
		_, err = s.Keys.Rotate(r.Context(), actor)
	default:
		err = errs.E(errs.Invalid, "do must be protect or rotate")
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showServerKeys, said{})
	}
	return redirect(w, r, serverKeysPath+"?done=rotated")
}

// An orgKeyPage shows the key of an organisation.
type orgKeyPage struct {
	frame
	said
	Key keyring.KeyInfo
}

func (s *server) showOrgKey(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := orgKeyPage{said: what}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	if p.Key, err = s.Keys.OrgStatus(r.Context(), actor, p.Org.ID); err != nil {
		return err
	}
	return s.render(w, r, what.status(), "encryption.html", p)
}

func (s *server) rotateOrgKey(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	_, err := s.Keys.RotateOrg(r.Context(), actor, org)
	return err
}
