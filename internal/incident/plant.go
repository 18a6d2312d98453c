package incident

import (
	"context"
	"fmt"
	"slices"
)

// plantSteps returns what the owner of a stolen edge device must do at the machines it read.
func (s *Service) plantSteps(ctx context.Context, x Incident, m Measures) (all []Step) {
	credential := x.Credential
	if slices.Contains(m.Spare, credential) {
		return nil
	}
	add := func(format string, a ...any) {
		step := Step{Action: plant, Credential: credential, State: Manual, Text: fmt.Sprintf(format, a...)}
		if !slices.Contains(all, step) {
			all = append(all, step)
		}
	}
	sources, err := s.Reach.PlantOf(ctx, x.Org, credential)
	if err != nil { // the other steps, and their new tokens, must still reach the caller
		s.Log.Warn("cannot read the configurations of a stolen device", "org", x.Org, "incident", x.ID, "err", err)
		add("Change the passwords and distrust the certificate with which %s read machines; keepmq edge show names them", credential)
	}
	for _, p := range sources {
		switch {
		case p.PasswordFile != "":
			add("Change the password of %s at %s, also on other devices that use it: it is in %s on %s", p.Username, p.Address, p.PasswordFile, credential)
		case p.Username != "":
			add("Disable the user %s at %s: %s signed in with it, without a password", p.Username, p.Address, credential)
		case p.Certificate == "":
			add("Keep %s off the network of %s, which it read without a login", credential, p.Address)
		}
		if p.Certificate != "" {
			known := `"KeepMQ edge agent"`
			if p.Thumbprint != "" {
				known += ", last reported with the thumbprint " + p.Thumbprint
			}
			add("Remove the certificate of %s (%s) from those that %s trusts: its key is in %s", credential, known, p.Address, p.Certificate)
		}
	}
	return all
}
