package console

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// username returns the MQTT user name with which name connects to org.
func (s *server) username(ctx context.Context, org auth.OrgID, name string) string {
	names, err := s.registry.Hostnames.Directory(ctx)
	if err != nil {
		return string(org) + "/" + name // this form always works
	}
	return names.Username(org, name)
}

// setDefaultOrg makes an organisation the default one, or unsets the default.
func (s *server) setDefaultOrg(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	chosen := org.ID
	if r.PostFormValue("do") == "unset" {
		chosen = ""
	}
	if err := s.registry.Hostnames.SetDefaultOrg(r.Context(), actor, chosen); err != nil {
		return err
	}
	return leadTo(w, r, "/users", org.ID, "saved")
}

// setClientIDRule sets which client identifiers %c stands for.
func (s *server) setClientIDRule(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	if err := s.registry.Users.SetAnyClient(r.Context(), actor, org.ID, r.PostFormValue("do") == "any"); err != nil {
		return err
	}
	return leadTo(w, r, "/users", org.ID, "saved")
}
