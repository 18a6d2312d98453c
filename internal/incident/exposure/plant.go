package exposure

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A PlantSource is a machine or broker that an edge device was configured to read. Whoever
// has the device knows the source's address, and has the files that give access to it.
type PlantSource struct {
	Name         string `json:"name"`
	Address      string `json:"address"`
	Username     string `json:"username,omitempty"`
	PasswordFile string `json:"password_file,omitempty" doc:"In the agent's folder."`
	Certificate  string `json:"certificate,omitempty" doc:"The file in the agent's folder with the certificate and key that the machine trusts."`
	Thumbprint   string `json:"thumbprint,omitempty" doc:"The SHA-1 of that certificate, as the agent last reported it. A thief can change the report."`
	Version      int64  `json:"version" doc:"The last version of the configuration that has it."`
}

// PlantOf returns the sources of a credential, if it is that of an edge device. The caller
// has checked permission.
func (s *Service) PlantOf(ctx context.Context, org auth.OrgID, credential string) ([]PlantSource, error) {
	who, ok := Principal(org, credential)
	if !ok || s.Plant == nil || who.Kind != auth.Device {
		return nil, nil
	}
	typ, id := who.TypeAndID()
	return s.Plant(ctx, org, typ, id)
}

func plantTable(sources []PlantSource) Table {
	t := Table{Title: "What the device can open in the plant", Head: []string{"Source", "Address", "User", "Password", "Certificate", "Last in version"}}
	for _, p := range sources {
		t.Rows = append(t.Rows, []string{p.Name, p.Address, p.Username, p.PasswordFile, p.Certificate, fmt.Sprint(p.Version)})
	}
	return t
}
