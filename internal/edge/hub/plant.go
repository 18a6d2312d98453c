package hub

import (
	"context"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// PlantSources returns the sources in all stored versions of a device, newest first. Old
// versions count, because their password files stay on the device. It checks no permission.
func (s *Service) PlantSources(ctx context.Context, org auth.OrgID, typ, id string) ([]exposure.PlantSource, error) {
	d := device{org, typ, id}
	versions, err := sealed.List(store.ForOrg(ctx, string(org)), s.DB, scanVersion,
		selectVersions+withText+ofDevice+`ORDER BY number DESC`, d.args()...)
	if err != nil || len(versions) == 0 {
		return nil, errs.While("read edge configurations", err)
	}
	last, err := s.stored(store.ForOrg(ctx, string(org)), d)
	if err != nil {
		return nil, err
	}
	release, err := s.parsing.Take(ctx, org)
	if err != nil {
		return nil, err
	}
	defer release()
	var all []exposure.PlantSource
	seen := map[exposure.PlantSource]bool{}
	for _, v := range versions {
		sources, err := sourcesIn(v.Text)
		if err != nil { // it must not keep anybody from containing the theft
			sources = []exposure.PlantSource{{Address: fmt.Sprintf("the sources of version %d (see keepmq edge show)", v.Number)}}
		}
		for _, p := range sources {
			if !seen[p] {
				seen[p] = true
				p.Version = v.Number
				if p.Certificate != "" {
					p.Thumbprint = last.state.Thumbprint
				}
				all = append(all, p)
			}
		}
	}
	return all, nil
}

// sourcesIn reads only the keys that it needs, since today's plan.Parse may refuse what an
// earlier release stored.
func sourcesIn(text string) (all []exposure.PlantSource, err error) {
	var configuration struct {
		Sources []struct {
			Name, Address, Username, Security string
			PasswordFile                      string `yaml:"password_file"`
		}
	}
	if err := yaml.Unmarshal([]byte(text), &configuration); err != nil {
		return nil, err
	}
	for _, x := range configuration.Sources {
		p := exposure.PlantSource{Name: x.Name, Address: safetext.Printable(x.Address, 300), Username: safetext.Printable(x.Username, 300)}
		if x.PasswordFile != "" {
			p.PasswordFile = "secrets/" + x.PasswordFile
		}
		if strings.HasPrefix(strings.ToLower(x.Address), plan.OPCUA+":") && !strings.EqualFold(x.Security, "none") {
			p.Certificate = "opcua.pem"
		}
		all = append(all, p)
	}
	return all, nil
}
