package watson

import (
	"encoding/json"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// The roles of gateways: whether they may make devices known.
const (
	privilegedGateway = "PD_PRIVILEGED_GW_DEVICE"
	standardGateway   = "PD_STANDARD_GW_DEVICE"
)

// A role is that of a device, as its routes write it.
type role struct {
	ID     string `json:"roleId"`
	Status int    `json:"roleStatus"`
}

// roleNames reads roles as names, and as objects with their names.
type roleNames []string

// UnmarshalJSON implements json.Unmarshaler.
func (r *roleNames) UnmarshalJSON(b []byte) error {
	var all []json.RawMessage
	if err := json.Unmarshal(b, &all); err != nil {
		return err
	}
	*r = nil
	for _, x := range all {
		var name string
		if json.Unmarshal(x, &name) != nil {
			o := role{Status: active}
			if err := json.Unmarshal(x, &o); err != nil {
				return err
			}
			if o.Status != active {
				return errs.E(errs.Invalid, "roleStatus must be %d, because a role cannot be suspended; to block a client, set its status to %d", active, blocked)
			}
			name = o.ID
		}
		*r = append(*r, name)
	}
	return nil
}

// Rights are what a user or an API key may do: one role, with all devices or with
// those of groups.
type rights struct {
	Roles  roleNames           `json:"roles"`
	Groups map[string][]string `json:"rolesToGroups"` // nil: it stays as it is
}

func rightsOf(role string, limited bool, groups []string) rights {
	r := rights{Roles: roleNames{role}, Groups: map[string][]string{}}
	if limited {
		r.Groups[role] = append([]string{}, groups...)
	}
	return r
}

// read returns what r says. limited and groups are what there is now. A role without
// an entry in rolesToGroups is for all devices; one with an empty entry is for none,
// so that taking out the last group does not give everything.
func (r rights) read(now string, limited bool, groups []string) (string, bool, []string, error) {
	role := now
	switch {
	case len(r.Roles) > 1:
		return "", false, nil, errs.E(errs.Invalid, "only one role is allowed; create a custom role that combines both")
	case len(r.Roles) == 1:
		role = r.Roles[0]
	case len(r.Groups) == 1:
		for role = range r.Groups { // some leave out roles
		}
	}
	if r.Groups == nil {
		return role, limited, groups, nil
	}
	for name := range r.Groups {
		if name != role {
			return "", false, nil, errs.E(errs.Invalid, "rolesToGroups names another role than roles")
		}
	}
	groups, limited = r.Groups[role]
	return role, limited, groups, nil
}
