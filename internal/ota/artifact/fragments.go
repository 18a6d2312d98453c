package artifact

// FromVersions returns SQL for all versions of an artifact in the organisation $1, including deleted ones.
// name is the SQL parameter with the artifact's name. Conditions on the columns version and state may follow.
func FromVersions(name string) string {
	return ` FROM artifact WHERE org = $1 AND name = ` + name + ` `
}
