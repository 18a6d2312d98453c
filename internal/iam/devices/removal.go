package devices

import (
	"fmt"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Removal describes the deletion of some devices.
func Removal(org auth.OrgID, names ...records.DeviceName) resource.Removal {
	removal := resource.Removal{Org: org, Kind: resource.ToDevice, Label: "devices"}
	for _, name := range names {
		removal.Names = append(removal.Names, name.String(), name.ID) // a dashboard may name a device by its ID alone
	}
	if len(names) == 1 {
		removal.Label = fmt.Sprint("device ", names[0])
	}
	return removal
}

func groupRemoval(org auth.OrgID, id string) resource.Removal {
	return resource.Removal{Org: org, Kind: resource.ToGroup, Names: []string{id}, Label: "group " + safetext.Quote(id)}
}

func typeRemoval(org auth.OrgID, id string) resource.Removal {
	return resource.Removal{Org: org, Kind: resource.ToType, Names: []string{id}, Label: "device type " + safetext.Quote(id)}
}
