package rbac

// A Scope says for which devices a caller must hold a permission.
type Scope uint8

const (
	// WholeOrg refuses a caller whose rights are limited to resource groups. It is for what
	// concerns all devices, or cannot be told apart by device.
	WholeOrg Scope = iota
	// SomeDevices admits a limited caller too. Whatever then reads or changes a device must
	// check that the caller reaches it.
	SomeDevices
)

// Changes reports whether p lets its holder change something, and not only see it.
func (p Permission) Changes() bool {
	const sees = inspect | receive | 1<<AuditRead | 1<<ArtifactRead | 1<<Trace | 1<<TracePayload
	return !sees.Has(p)
}
