package rbac

// A Scope says what an operation covers. That decides whether it is open to a caller whose rights
// are limited to resource groups. It is one of the constants below, a Device or a Group.
type Scope interface{ isScope() }

type fixedScope uint8

const (
	// WholeOrg refuses a limited caller. It is for operations that concern all devices, or that cannot be separated by device.
	WholeOrg fixedScope = iota
	// Shared is for resources that all groups have in common and that name no device, such as types and roles. A
	// limited caller may read them, but never change them.
	Shared
	// SomeDevices admits a limited caller. Whatever then reads or changes a device must check
	// that the caller reaches it.
	SomeDevices
	// SomeAccounts admits a limited caller. Whatever then reads or changes a member, a team or an API key
	// must check that it is on the caller's records.Side.
	SomeAccounts
)

// A Device is the scope of one device. To a caller who does not reach it, it does not exist.
type Device struct{ Type, ID string }

// A Group is the scope of one resource group. To a caller who is limited to others, it does not exist.
type Group string

func (fixedScope) isScope() {}
func (Device) isScope()     {}
func (Group) isScope()      {}

// Changes reports whether p lets its holder change something, and not only see it.
func (p Permission) Changes() bool {
	const sees = inspect | receive | 1<<AuditRead | 1<<ArtifactRead | 1<<Trace | 1<<TracePayload
	return !sees.Has(p)
}
