package artifact

// FromVersions is SQL for the versions, deleted ones too, of the artifact of the organisation
// $1 that a parameter names. Conditions on the columns version and state may follow.
func FromVersions(name string) string {
	return ` FROM artifact WHERE org = $1 AND name = ` + name + ` `
}
